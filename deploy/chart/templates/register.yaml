{{- $enrolment := include "quorate.enrolment" . | fromYaml }}
{{- if $enrolment.registers }}
# Replicas verify the agents' tokens without the Kubernetes API. This job keeps their copy of its public keys current.
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "quorate.metadata" (list . "quorate-register" "job") | nindent 2 }}
spec:
  schedule: {{ quote $enrolment.schedule }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      {{- $job := dict "root" . "args" (print "register --cluster=" .Values.clusterName) "account" "quorate-register" "wait" 60 }}
      {{- if not .Values.server.external }}{{ $job = merge $job (dict "secret" "quorate-admin-tls" "pinned" true) }}{{ end }}
      {{- include "quorate.job" $job | nindent 6 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorate.metadata" (list . "quorate-register" "job") | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-register
  labels:
    {{- include "quorate.labels" "job" | nindent 4 }}
rules:
  {{- include "quorate.registerRules" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quorate-register
  labels:
    {{- include "quorate.labels" "job" | nindent 4 }}
{{ include "quorate.binding" (list . "ClusterRole" "quorate-register" "quorate-register") }}
{{- end }}
