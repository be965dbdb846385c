{{/* Makes an object a hook. Takes a list: the events, the weight. A job that failed stays, with its log. */}}
{{- define "quorate.hook" -}}
annotations:
  helm.sh/hook: {{ first . }}
  helm.sh/hook-weight: {{ last . | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  helm.sh/hook-output-log-policy: hook-failed
{{- end }}

{{/* The same for the hooks' account and rights. They come first, and are deleted when the hooks have succeeded. */}}
{{- define "quorate.hookRights" -}}
{{ include "quorate.hook" (list "pre-install,pre-upgrade,pre-rollback,post-install,post-upgrade,post-rollback,pre-delete" -1) }}
{{- end }}

{{/* The body of a binding. Takes a list: the root, the kind of role, its name, the account. */}}
{{- define "quorate.binding" -}}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: {{ index . 1 }}, name: {{ index . 2 | quote }} }
subjects:
  - { kind: ServiceAccount, name: {{ last . }}, namespace: {{ (first .).Release.Namespace | quote }} }
{{- end }}

{{/* The arguments of the job that makes and renews certificates. */}}
{{- define "quorate.certificatesArgs" -}}
certificates --replicas={{ .Values.server.replicas }} --days={{ .Values.tls.days }}
{{- end }}

{{/*
The spec of a Job that runs `quoratectl hook`. Takes a dict:
  root      the root
  args      the verb and its flags, separated by spaces
  account   the service account
  wait      seconds for which it tries again
  onNode    true if it runs the node's plugin. It then has the node's network and files, and no API token
*/}}
{{- define "quorate.job" -}}
{{- $root := .root -}}
# The program tries again by itself, and knows when that is of no use.
backoffLimit: 0
activeDeadlineSeconds: {{ add .wait 600 }}
template:
  metadata:
    labels:
      {{- include "quorate.labels" "job" | nindent 6 }}
  spec:
    restartPolicy: Never
    serviceAccountName: {{ .account }}
    automountServiceAccountToken: {{ not .onNode }}
    enableServiceLinks: false
    {{- include "quorate.placement" $root | nindent 4 }}
    securityContext:
      seccompProfile: { type: RuntimeDefault }
      {{- if .onNode }}
      runAsUser: 0
      runAsGroup: 0
      seLinuxOptions: { type: spc_t }
      {{- else }}
      runAsNonRoot: true
      runAsUser: 65532
      runAsGroup: 65532
      {{- end }}
    containers:
      - name: job
        {{- include "quorate.image" (list $root "quorate-server") | nindent 8 }}
        command: [/usr/local/bin/quoratectl]
        args:
          {{- range until (int $root.Values.server.replicas) }}
          - --endpoints=quorate-{{ . }}=quorate-{{ . }}.{{ $root.Release.Namespace }}.svc:7600
          {{- end }}
          {{- if .onNode }}
          - --tls-ca=/etc/quorate/tls/ca.crt
          - --tls-cert=/etc/quorate/tls/tls.crt
          - --tls-key=/etc/quorate/tls/tls.key
          {{- end }}
          - hook
          - --wait={{ .wait }}s
          - --marker-namespace={{ $root.Values.hooks.markerNamespace }}
          {{- splitList " " .args | toYaml | nindent 10 }}
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: { drop: [ALL] }
        resources:
          requests: { cpu: 20m, memory: 32Mi }
          limits: { memory: 256Mi }
    {{- if .onNode }}
        volumeMounts:
          - { name: cni-bin, mountPath: /opt/cni/bin, readOnly: true }
          - { name: node-file, mountPath: /etc/cni/net.d/quorate.d, readOnly: true }
          - { name: state, mountPath: /var/lib/cni/quorate }
          - { name: machine-id, mountPath: /etc/machine-id, readOnly: true }
          - { name: tls, mountPath: /etc/quorate/tls, readOnly: true }
    hostNetwork: true
    dnsPolicy: ClusterFirstWithHostNet
    volumes:
      {{- include "quorate.pluginVolumes" $root | nindent 6 }}
      - { name: tls, secret: { secretName: quorate-admin-tls, defaultMode: 0400 } }
    {{- end }}
{{- end }}
