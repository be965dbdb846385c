{{- $expose := .Values.server.expose | default dict }}
{{- if ne ($expose.type | default "None") "None" }}
{{- range $i := until (int .Values.server.replicas) }}
{{- $own := dict }}
{{- if lt $i (len ($expose.replicas | default list)) }}{{ $own = index $expose.replicas $i }}{{ end }}
---
# Clients choose the replica themselves and check its name, so replicas cannot share one address and port.
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate.metadata" (list $ (printf "quorate-%d-external" $i) "server") | nindent 2 }}
  {{- with mergeOverwrite (dict) ($expose.annotations | default dict) ($own.annotations | default dict) }}
  annotations:
    {{- include "quorate.texts" . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $expose.type }}
  externalTrafficPolicy: {{ $expose.trafficPolicy | default "Cluster" }}
  {{- with $expose.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    {{- include "quorate.labels" "server" | nindent 4 }}
    statefulset.kubernetes.io/pod-name: quorate-{{ $i }}
  ports:
    - { name: grpc, port: 7600, targetPort: grpc{{ with $own.nodePort }}, nodePort: {{ . }}{{ end }} }
{{- end }}
{{- end }}
