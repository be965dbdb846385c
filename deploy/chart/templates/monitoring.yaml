{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "quorate.metadata" (list . "quorate" "monitoring") | nindent 2 }}
    {{- with .Values.podMonitor.labels }}{{ include "quorate.texts" . | nindent 4 }}{{ end }}
spec:
  # The alerts expect job="quorate".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "quorate.labels" "server" | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      scheme: https
      interval: {{ .Values.podMonitor.interval | quote }}
      # `node` and `cluster` are those of a reporting agent, not of the replica.
      honorLabels: true
      tlsConfig:
        serverName: quorate.{{ .Release.Namespace }}.svc
        ca:
          secret: { name: quorate-node-tls, key: ca.crt }
{{- if include "quorate.controller" . }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "quorate.metadata" (list . "quorate-controller" "monitoring") | nindent 2 }}
    {{- with .Values.podMonitor.labels }}{{ include "quorate.texts" . | nindent 4 }}{{ end }}
spec:
  # No jobLabel: the alerts would take a target with job="quorate" for a replica.
  selector:
    matchLabels:
      {{- include "quorate.labels" "controller" | nindent 6 }}
  podMetricsEndpoints:
    - { port: http, interval: {{ .Values.podMonitor.interval | quote }} }
{{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "quorate.metadata" (list . "quorate" "monitoring") | nindent 2 }}
    {{- with .Values.prometheusRule.labels }}{{ include "quorate.texts" . | nindent 4 }}{{ end }}
spec:
  {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
{{- if .Values.grafanaDashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "quorate.metadata" (list . "quorate-dashboard" "monitoring") | nindent 2 }}
    {{- with .Values.grafanaDashboard.labels }}{{ include "quorate.texts" . | nindent 4 }}{{ end }}
data:
  quorate.json: |
    {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
