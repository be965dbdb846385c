# Lets the agents give addresses to the devices of DRANET: see docs/operate/dra.md.
#
#   components: [../quorate/deploy/kustomize/dra]
#
# The agents also need the ConfigMap quorate-dra, with the file profiles.yaml. That page shows how to make it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: DaemonSet, name: quorate-agent }
    patch: |-
      apiVersion: apps/v1
      kind: DaemonSet
      metadata: { name: quorate-agent }
      spec:
        template:
          spec:
            containers:
              - name: agent
                env:
                  - { name: QUORATE_AGENT_DRA_PROFILES, value: /etc/quorate/dra/profiles.yaml }
                volumeMounts:
                  - { name: dra-profiles, mountPath: /etc/quorate/dra, readOnly: true }
                  - { name: dranet, mountPath: /var/run/dranet, mountPropagation: HostToContainer }
                  - { name: pod-resources, mountPath: /var/lib/kubelet/pod-resources, readOnly: true }
            volumes:
              - { name: dra-profiles, configMap: { name: quorate-dra, optional: true } }
              - { name: dranet, hostPath: { path: /var/run/dranet, type: DirectoryOrCreate } }
              - { name: pod-resources, hostPath: { path: /var/lib/kubelet/pod-resources, type: DirectoryOrCreate } }
