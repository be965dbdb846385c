{{- with include "quorate.backup" . | fromYaml }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "quorate.metadata" (list $ "quorate-backup" "job") | nindent 2 }}
spec:
  schedule: {{ quote .schedule }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      {{- include "quorate.job" (dict "root" $ "backup" . "account" "quorate-backup" "secret" "quorate-backup-tls" "wait" 3000) | nindent 6 }}
---
# It has no permissions.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorate.metadata" (list $ "quorate-backup" "job") | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
