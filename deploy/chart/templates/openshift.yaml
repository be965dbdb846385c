{{- /* OpenShift starts a pod only if its account may use a constraint that allows the pod's user and mounts. */}}
{{- if eq .Values.nodes.layout "openshift" }}
{{- $usual := ternary "nonroot-v2" "privileged" (not .Values.server.hostNetwork) }}
{{- $constraints := dict "quorate-agent" "privileged" "quorate-hooks" $usual "quorate-uninstall" $usual }}
{{- if (include "quorate.enrolment" . | fromYaml).registers }}{{ $_ := set $constraints "quorate-register" $usual }}{{ end }}
{{- if include "quorate.controller" . }}{{ $_ := set $constraints "quorate-controller" $usual }}{{ end }}
{{- if not .Values.server.external }}
{{- $_ := set $constraints "quorate-server" $usual }}
{{- if include "quorate.backup" . }}{{ $_ := set $constraints "quorate-backup" $usual }}{{ end }}
{{- if eq .Values.tls.method "job" }}{{ $_ := set $constraints "quorate-certificates" $usual }}{{ end }}
{{- end }}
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
