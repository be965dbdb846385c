# Replicas and agents do not use the Kubernetes API. These accounts have no permissions, and their pods get no token.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorate.metadata" (list . "quorate-server" "server") | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorate.metadata" (list . "quorate-agent" "agent") | nindent 2 }}
automountServiceAccountToken: false
