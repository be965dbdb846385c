{{- if not .Values.server.external }}
# Lets `kubectl drain` evict one replica at a time, so that the other two keep a majority. Do not raise
# maxUnavailable. A replica that is not ready can be evicted only while the others are: without a majority none is
# ready, and drains must not take those that are left.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "quorate.metadata" (list . "quorate" "server") | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      {{- include "quorate.labels" "server" | nindent 6 }}
{{- end }}
