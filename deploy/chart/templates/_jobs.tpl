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
{{ include "quorate.hook" (list "pre-install,pre-upgrade,pre-rollback,post-install,post-upgrade,post-rollback" -1) }}
{{- end }}

{{/* The same for the job that checks an uninstall. Argo CD leaves a hook with this event out of every sync. */}}
{{- define "quorate.uninstallRights" -}}
{{ include "quorate.hook" (list "pre-delete" -1) }}
{{- end }}

{{/* The Secrets with certificates that the jobs renew. */}}
{{- define "quorate.renewed" -}}
quorate-server-tls, quorate-node-tls, quorate-admin-tls{{ if include "quorate.backup" . }}, quorate-backup-tls{{ end }}
{{- if include "quorate.controller" . }}, quorate-controller-tls{{ end }}
{{- end }}

{{/* The body of a binding. Takes a list: the root, the kind of role, its name, the account. */}}
{{- define "quorate.binding" -}}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: {{ index . 1 }}, name: {{ index . 2 | quote }} }
subjects:
  - { kind: ServiceAccount, name: {{ last . }}, namespace: {{ (first .).Release.Namespace | quote }} }
{{- end }}

{{/* The arguments of the job that makes and renews certificates. */}}
{{- define "quorate.certificatesArgs" -}}
certificates --replicas={{ .Values.server.replicas }} --days={{ .Values.tls.days }}{{ if include "quorate.backup" . }} --backup{{ end }}
{{- if include "quorate.controller" . }} --controller={{ .Values.clusterName }}{{ end }}
{{- end }}

{{/*
The spec of a Job that runs `quoratectl hook`, or makes a backup. Takes a dict:
  root      the root
  args      the verb and its flags, separated by spaces
  account   the service account
  wait      seconds for which it tries again
  onNode    true if it runs the node's plugin. It then has the node's network and files, and no API token
  backup    the values of a backup, in place of `args`. It has no API token either
  secret    the Secret with its certificate, unless it reads that through the API. A joined cluster has only one
  shared    replaces enrolment.sharedCertificate
  controller  what the controller does after a loss of the disks
  pinned    true if it runs only on the node of a replica. Other jobs prefer these nodes
*/}}
{{- define "quorate.job" -}}
{{- $root := .root -}}
{{- $external := $root.Values.server.external -}}
{{- $enrolment := include "quorate.enrolment" $root | fromYaml -}}
{{- if .backup -}}
backoffLimit: 2
{{- else -}}
# The program tries again by itself, and knows when that is of no use.
backoffLimit: 0
{{- end }}
activeDeadlineSeconds: {{ add .wait 600 }}
template:
  metadata:
    labels:
      {{- include "quorate.labels" "job" | nindent 6 }}
  spec:
    restartPolicy: Never
    serviceAccountName: {{ .account }}
    automountServiceAccountToken: {{ not (or .onNode .backup) }}
    enableServiceLinks: false
    {{- include "quorate.placement" $root | nindent 4 }}
    {{- include "quorate.network" (list $root .onNode) | trim | nindent 4 }}
    {{- if not $external }}
    {{- include "quorate.nearReplicas" .pinned | nindent 4 }}
    {{- end }}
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
      {{- if or .secret $external }}
      fsGroup: 65532
      {{- end }}
      {{- end }}
    containers:
      - name: job
        {{- include "quorate.image" (list $root "quorate-server") | nindent 8 }}
        command: [/usr/local/bin/quoratectl]
        args:
          {{- include "quorate.endpoints" $root | trim | nindent 10 }}
          {{- if or .secret $external }}
          - --tls-ca=/etc/quorate/tls/ca.crt
          - --tls-cert=/etc/quorate/tls/tls.crt
          - --tls-key=/etc/quorate/tls/tls.key
          {{- end }}
          {{- with .backup }}
          - --timeout=2m
          - backup
          - rotate
          - {{ .s3.url | default "/backups" | quote }}
          - --keep={{ .keep }}
          {{- else }}
          - hook
          - --wait={{ .wait }}s
          - --marker-namespace={{ $root.Values.hooks.markerNamespace }}
          {{- splitList " " .args | toYaml | nindent 10 }}
          {{- end }}
        {{- if and (or $enrolment.enabled .controller) (not .backup) }}
        env:
          {{- if $enrolment.enabled }}
          - { name: QUORATE_HOOK_ENROLMENT, value: {{ .shared | default $enrolment.sharedCertificate }} }
          {{- end }}
          {{- with .controller }}
          - { name: QUORATE_HOOK_CONTROLLER, value: {{ quote . }} }
          {{- end }}
        {{- end }}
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
    volumes:
      {{- include "quorate.pluginVolumes" $root | nindent 6 }}
      - { name: tls, secret: { secretName: {{ .secret }}, defaultMode: 0400 } }
    {{- else if $external }}
        volumeMounts: [{ name: tls, mountPath: /etc/quorate/tls, readOnly: true }]
    volumes:
      - name: tls
        projected:
          defaultMode: 0440
          sources:
            - secret: { name: quorate-node-tls, items: [{ key: ca.crt, path: ca.crt }] }
            - secret: { name: quorate-cluster-tls, items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }] }
    {{- else if and .secret (not .backup) }}
        volumeMounts: [{ name: tls, mountPath: /etc/quorate/tls, readOnly: true }]
    volumes: [{ name: tls, secret: { secretName: {{ .secret }}, defaultMode: 0440 } }]
    {{- end }}
    {{- with .backup }}
        {{- with .s3.secretName }}
        envFrom: [{ secretRef: { name: {{ quote . }} } }]
        {{- end }}
        {{- if .s3.caConfigMap }}
        env: [{ name: SSL_CERT_FILE, value: /etc/quorate/s3/ca.crt }]
        {{- end }}
        volumeMounts:
          - { name: tls, mountPath: /etc/quorate/tls, readOnly: true }
          - { name: backups, mountPath: {{ ternary "/tmp" "/backups" (empty .claimName) }} }
          {{- if .s3.caConfigMap }}
          - { name: s3-ca, mountPath: /etc/quorate/s3, readOnly: true }
          {{- end }}
    volumes:
      - { name: tls, secret: { secretName: {{ $.secret }}, defaultMode: 0440 } }
      {{- with .claimName }}
      - { name: backups, persistentVolumeClaim: { claimName: {{ quote . }} } }
      {{- else }}
      - { name: backups, emptyDir: {} }
      {{- end }}
      {{- with .s3.caConfigMap }}
      - { name: s3-ca, configMap: { name: {{ quote . }} } }
      {{- end }}
    {{- end }}
{{- end }}
