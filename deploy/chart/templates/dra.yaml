{{- $dra := .Values.dra | default dict }}
{{- if $dra.enabled }}
# The agents read this file again when it changes, so their pods do not restart.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "quorate.metadata" (list . "quorate-dra" "agent") | nindent 2 }}
data:
  profiles.yaml: |
    {{- dict "dra" (dict "profiles" ($dra.profiles | default dict)) | toYaml | nindent 4 }}
{{- end }}
