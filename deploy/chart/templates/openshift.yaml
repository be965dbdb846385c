{{- /* OpenShift starts a pod only if its account may use a constraint that allows the pod's user and mounts. */}}
{{- if eq .Values.nodes.layout "openshift" }}
{{- $constraints := dict "quorate-agent" "privileged" "quorate-server" "nonroot-v2" "quorate-hooks" "nonroot-v2" "quorate-uninstall" "nonroot-v2" }}
{{- if include "quorate.backup" . }}{{ $_ := set $constraints "quorate-backup" "nonroot-v2" }}{{ end }}
{{- if eq .Values.tls.method "job" }}{{ $_ := set $constraints "quorate-certificates" "nonroot-v2" }}{{ end }}
{{- range $account, $constraint := $constraints }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "quorate.metadata" (list $ (print $account "-scc") "security") | nindent 2 }}
  {{- if eq $account "quorate-hooks" }}
  {{- include "quorate.hookRights" $ | nindent 2 }}
  {{- else if eq $account "quorate-uninstall" }}
  {{- include "quorate.uninstallRights" $ | nindent 2 }}
  {{- end }}
{{ include "quorate.binding" (list $ "ClusterRole" (print "system:openshift:scc:" $constraint) $account) }}
{{- end }}
{{- end }}
