# Removes the plugin, the node file and the agent's sockets from every node. Add this component to your overlay and apply it:
#
#   components: [../quorate/deploy/kustomize/uninstall]
#
# Each agent works as usual until no container on its node holds an address. Then it removes the files and waits. Until then
# its pod is not ready, and its log lists the addresses that are still held.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: DaemonSet, name: quorate-agent }
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --uninstall-when-empty
      # Update all nodes at once, so that a node that still holds addresses does not delay the others.
      - op: replace
        path: /spec/updateStrategy/rollingUpdate/maxUnavailable
        value: 100%
