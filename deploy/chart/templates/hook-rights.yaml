apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorate.metadata" (list . "quorate-hooks" "job") | nindent 2 }}
  {{- include "quorate.hookRights" . | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "quorate.metadata" (list . "quorate-hooks" "job") | nindent 2 }}
  {{- include "quorate.hookRights" . | nindent 2 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [quorate], verbs: [get] }
  {{- if not .Values.server.external }}
  - { apiGroups: [apps], resources: [daemonsets], resourceNames: [quorate-agent], verbs: [get] }
  - { apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list] }
  {{- if eq .Values.tls.method "job" }}
  # Kubernetes cannot limit `create` to certain names.
  - { apiGroups: [""], resources: [secrets], verbs: [create] }
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [quorate-ca, {{ include "quorate.renewed" . }}]
    verbs: [get, update]
  - { apiGroups: [""], resources: [secrets], resourceNames: [quorate-node-ca], verbs: [get] }
  {{- else }}
  - { apiGroups: [""], resources: [secrets], resourceNames: [quorate-admin-tls], verbs: [get] }
  {{- end }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "quorate.metadata" (list . "quorate-hooks" "job") | nindent 2 }}
  {{- include "quorate.hookRights" . | nindent 2 }}
{{ include "quorate.binding" (list . "Role" "quorate-hooks" "quorate-hooks") }}
{{- if not .Values.server.external }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quorate-marker
  namespace: {{ .Values.hooks.markerNamespace | quote }}
  {{- include "quorate.hookRights" . | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [configmaps], verbs: [create] }
  - { apiGroups: [""], resources: [configmaps], resourceNames: [quorate-installation], verbs: [get, update] }
  - { apiGroups: [""], resources: [secrets], resourceNames: [quorate-settings], verbs: [get, update] }
  {{- if include "quorate.controller" . }}
  - { apiGroups: [""], resources: [secrets], verbs: [create] }
  - { apiGroups: [""], resources: [secrets], resourceNames: [{{ include "quorate.settingsSecrets" . }}], verbs: [get] }
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quorate-marker
  namespace: {{ .Values.hooks.markerNamespace | quote }}
  {{- include "quorate.hookRights" . | nindent 2 }}
{{ include "quorate.binding" (list . "Role" "quorate-marker" "quorate-hooks") }}
{{- end }}
---
# Volumes show that there was a cluster before. A recovery needs the names of all nodes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-hooks
  {{- include "quorate.hookRights" . | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [{{ if not .Values.server.external }}persistentvolumes, {{ end }}nodes], verbs: [list] }
  {{- if (include "quorate.enrolment" . | fromYaml).registers }}
  {{- include "quorate.registerRules" . | nindent 2 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quorate-hooks
  {{- include "quorate.hookRights" . | nindent 2 }}
{{ include "quorate.binding" (list . "ClusterRole" "quorate-hooks" "quorate-hooks") }}
