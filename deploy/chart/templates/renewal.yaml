{{- if and (eq .Values.tls.method "job") (not .Values.server.external) }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "quorate.metadata" (list . "quorate-certificates" "job") | nindent 2 }}
spec:
  schedule: {{ .Values.tls.schedule | quote }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      {{- $args := include "quorate.certificatesArgs" . }}
      {{- include "quorate.job" (dict "root" . "args" $args "account" "quorate-certificates" "wait" 60 "pinned" true) | nindent 6 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorate.metadata" (list . "quorate-certificates" "job") | nindent 2 }}
automountServiceAccountToken: false
---
# These rights last, so they do not include creating Secrets or replacing an authority.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "quorate.metadata" (list . "quorate-certificates" "job") | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [secrets], resourceNames: [quorate-ca, quorate-node-ca], verbs: [get] }
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ include "quorate.renewed" . }}]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "quorate.metadata" (list . "quorate-certificates" "job") | nindent 2 }}
{{ include "quorate.binding" (list . "Role" "quorate-certificates" "quorate-certificates") }}
{{- end }}
