{{- if .Values.networkPolicy.enabled }}
# For the replicas only: agents and plugins use the node's network, where policies do not apply.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "quorate.metadata" (list . "quorate" "server") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "quorate.labels" "server" | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{ port: 7600 }]
      {{- with .Values.networkPolicy.clientsFrom }}
      from:
        - podSelector: { matchLabels: { app.kubernetes.io/name: quorate } }
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{ port: 7601 }]
      {{- with .Values.networkPolicy.metricsFrom }}
      from: {{ toJson . }}
      {{- end }}
  egress:
    - ports: [{ port: 7600 }]
      to:
        - podSelector: { matchLabels: { app.kubernetes.io/name: quorate } }
    {{- $dns := ternary 5353 53 (eq .Values.nodes.layout "openshift") }}
    - ports: [{ port: {{ $dns }}, protocol: UDP }, { port: {{ $dns }}, protocol: TCP }]
{{- end }}
