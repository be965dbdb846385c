{{- if (include "quorate.controller" . | fromYaml).pools }}
# The objects name the pods of all namespaces, so this is not part of the role `view`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-viewer
  labels:
    {{- include "quorate.labels" "viewer" | nindent 4 }}
rules:
  - { apiGroups: [ipam.quorate.io], resources: [{{ include "quorate.kinds" . }}], verbs: [get, list, watch] }
{{- end }}
{{- if not .Values.server.external }}
---
# The way to the replicas for quoratectl and its console. They also need a certificate of their own.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "quorate.metadata" (list . "quorate-viewer" "viewer") | nindent 2 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [quorate], verbs: [get] }
  - apiGroups: [""]
    resources: [pods/portforward]
    resourceNames: [{{ range $n := until (int .Values.server.replicas) }}{{ if $n }}, {{ end }}quorate-{{ $n }}{{ end }}]
    verbs: [get, create]
{{- end }}
