{{/*
The values under `enrolment` with their defaults, since `--reuse-values` can leave any of them out, and:
  tokens      agents get a token. It names their node only from Kubernetes 1.30 on
  registers   jobs register this cluster. That also keeps other clusters from taking its name
*/}}
{{- define "quorate.enrolment" -}}
{{- $values := .Values.enrolment | default dict }}
{{- $enabled := ne (toString $values.enabled) "false" }}
{{- $tokens := and $enabled (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
{{- $shared := $values.sharedCertificate | default "auto" }}
{{- if and (eq $shared "refuse") (not $tokens) }}
{{- fail "enrolment.sharedCertificate=refuse would cut off all nodes: they can enrol only with enrolment.enabled=true, on Kubernetes 1.30 or later" }}
{{- end -}}
enabled: {{ $enabled }}
tokens: {{ $tokens }}
registers: {{ or $enabled (not (empty .Values.server.external)) }}
sharedCertificate: {{ ternary $shared "always" $tokens }}
days: {{ $values.days | default 7 }}
schedule: {{ $values.schedule | default "*/5 * * * *" | quote }}
{{- end }}

{{/*
Not empty if cert-manager makes quorate-node-tls only for its `ca.crt`. Under Argo CD every lookup is empty, even that
of kube-system. Nodes may then depend on the shared certificate, so it stays.
*/}}
{{- define "quorate.trustOnly" -}}
{{- if eq .Values.tls.method "certManager" }}
{{- $shared := (include "quorate.enrolment" . | fromYaml).sharedCertificate }}
{{- if eq $shared "refuse" }}true
{{- else if and (eq $shared "auto") (lookup "v1" "Namespace" "" "kube-system") }}
{{- /* Existing agents mount either the whole Secret, or that one item. */}}
{{- $trustOnly := true }}
{{- range dig "spec" "template" "spec" "volumes" list (lookup "apps/v1" "DaemonSet" .Release.Namespace "quorate-agent") }}
{{- if eq .name "tls" }}{{ $trustOnly = dig "secret" "items" false . }}{{ end }}
{{- end }}
{{- if $trustOnly }}true{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/* What a job reads to register this cluster. The uid of kube-system tells two clusters of one name apart. */}}
{{- define "quorate.registerRules" -}}
- { apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get] }
- { nonResourceURLs: [/.well-known/openid-configuration, /openid/v1/jwks], verbs: [get] }
{{- end }}
