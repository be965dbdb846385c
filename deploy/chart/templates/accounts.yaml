# Replicas and agents do not use the Kubernetes API. These accounts have no permissions, and their pods get no token for it.
{{- if not .Values.server.external }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorate.metadata" (list . "quorate-server" "server") | nindent 2 }}
automountServiceAccountToken: false
---
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorate.metadata" (list . "quorate-agent" "agent") | nindent 2 }}
automountServiceAccountToken: false
