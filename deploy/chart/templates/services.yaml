{{- if not .Values.server.external }}
#   quorate-0, -1, -2   One for each replica, with an address that stays when the pod is replaced. Used by the plugins, the
#                       agents and the other replicas. Agents read the addresses from their environment
#                       (QUORATE_0_SERVICE_HOST and so on), so they need neither DNS nor the Kubernetes API.
#   quorate             Headless service that the StatefulSet requires.
#   quorate-client      Any replica that is ready, for people and tools.
#
# All but quorate-client also lead to replicas that are not ready (publishNotReadyAddresses). Replicas become ready only
# once a majority is connected, so they must reach each other before that.
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate.metadata" (list . "quorate" "server") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "quorate.labels" "server" | nindent 4 }}
  ports:
    - { name: grpc, port: 7600, targetPort: grpc }
    - { name: http, port: 7601, targetPort: http }
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate.metadata" (list . "quorate-client" "server") | nindent 2 }}
spec:
  type: ClusterIP
  selector:
    {{- include "quorate.labels" "server" | nindent 4 }}
  ports:
    - { name: grpc, port: 7600, targetPort: grpc }
    - { name: http, port: 7601, targetPort: http }
{{- range until (int .Values.server.replicas) }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate.metadata" (list $ (print "quorate-" .) "server") | nindent 2 }}
spec:
  type: ClusterIP
  {{- if lt . (len ($.Values.server.clusterIPs | default list)) }}
  clusterIP: {{ index $.Values.server.clusterIPs . | quote }}
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    {{- include "quorate.labels" "server" | nindent 4 }}
    statefulset.kubernetes.io/pod-name: quorate-{{ . }}
  ports:
    - { name: grpc, port: 7600, targetPort: grpc }
{{- end }}
{{- end }}
