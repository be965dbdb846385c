{{/* The values under `controller` with their defaults, or nothing if it is off. `--reuse-values` can leave any of them out. */}}
{{- define "quorate.controller" -}}
{{- $values := .Values.controller | default dict }}
{{- $retire := $values.retireNodes | default dict }}
{{- if $values.enabled -}}
replicas: {{ $values.replicas | default 1 }}
pools: {{ ne (toString $values.pools) "false" }}
labels: {{ ne (toString $values.labels) "false" }}
retires: {{ $retire.enabled | default false }}
afterMinutes: {{ $retire.afterMinutes | default 15 }}
perHour: {{ $retire.perHour | default 6 }}
resources: {{ $values.resources | default (dict "requests" (dict "cpu" "20m" "memory" "64Mi") "limits" (dict "memory" "256Mi")) | toJson }}
podAnnotations: {{ $values.podAnnotations | default dict | toJson }}
extraArgs: {{ $values.extraArgs | default list | toJson }}
{{- else if $retire.enabled }}
{{- fail "controller.retireNodes.enabled has no effect without controller.enabled: set both, or neither" }}
{{- end }}
{{- end }}
