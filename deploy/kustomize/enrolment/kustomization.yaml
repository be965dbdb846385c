# Gives each agent a token, with which its node gets its own certificate. Needs Kubernetes 1.30 or later.
#
#   components: [../quorate/deploy/kustomize/enrolment]
#
# The replicas also need the Secret quorate-node-ca and `quoratectl kubernetes register`: see docs/operate/kustomize.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: DaemonSet, name: quorate-agent }
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: QUORATE_AGENT_TOKEN_FILE, value: /etc/quorate/token/token }
      - op: replace
        path: /spec/template/spec/containers/0/readinessProbe/httpGet/path
        value: /readyz?or=uninitialized
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: { name: token, mountPath: /etc/quorate/token, readOnly: true }
      - op: add
        path: /spec/template/spec/volumes/-
        value:
          name: token
          projected:
            defaultMode: 0400
            sources:
              - serviceAccountToken: { audience: quorate, expirationSeconds: 3600, path: token }
