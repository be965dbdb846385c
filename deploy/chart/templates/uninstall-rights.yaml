{{- $marker := .Values.hooks.markerNamespace -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorate.metadata" (list . "quorate-uninstall" "job") | nindent 2 }}
  {{- include "quorate.uninstallRights" . | nindent 2 }}
automountServiceAccountToken: false
{{- if not .Values.server.external }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "quorate.metadata" (list . "quorate-uninstall" "job") | nindent 2 }}
  {{- include "quorate.uninstallRights" . | nindent 2 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [quorate], verbs: [get] }
  - { apiGroups: [""], resources: [secrets], resourceNames: [quorate-admin-tls], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "quorate.metadata" (list . "quorate-uninstall" "job") | nindent 2 }}
  {{- include "quorate.uninstallRights" . | nindent 2 }}
{{ include "quorate.binding" (list . "Role" "quorate-uninstall" "quorate-uninstall") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quorate-uninstall-marker
  namespace: {{ quote $marker }}
  {{- include "quorate.uninstallRights" . | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [configmaps], verbs: [create] }
  - { apiGroups: [""], resources: [configmaps], resourceNames: [quorate-installation], verbs: [get, update] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quorate-uninstall-marker
  namespace: {{ quote $marker }}
  {{- include "quorate.uninstallRights" . | nindent 2 }}
{{ include "quorate.binding" (list . "Role" "quorate-uninstall-marker" "quorate-uninstall") }}
{{- if (include "quorate.controller" . | fromYaml).pools }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-uninstall-statuses
  {{- include "quorate.uninstallRights" . | nindent 2 }}
rules:
  - { apiGroups: [ipam.quorate.io], resources: [{{ include "quorate.kinds" . }}], verbs: [list] }
  - { apiGroups: [ipam.quorate.io], resources: [{{ include "quorate.statuses" . }}], verbs: [patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quorate-uninstall-statuses
  {{- include "quorate.uninstallRights" . | nindent 2 }}
{{ include "quorate.binding" (list . "ClusterRole" "quorate-uninstall-statuses" "quorate-uninstall") }}
{{- end }}
{{- end }}
