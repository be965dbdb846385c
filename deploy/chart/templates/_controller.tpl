{{/* The values under `controller` with their defaults, or nothing if it is off. `--reuse-values` can leave any of them out. */}}
{{- define "quorate.controller" -}}
{{- $values := .Values.controller | default dict }}
{{- $retire := $values.retireNodes | default dict }}
{{- $healing := $values.healing | default dict }}
{{- $hasCertificate := not (or .Values.server.external (eq .Values.tls.method "provided")) }}
{{- if or $values.enabled (and $hasCertificate (not (kindIs "bool" $values.enabled))) -}}
{{- /* A second one heals at once if the first has died with its node. Replicas that are spread show that there is room. */ -}}
replicas: {{ $values.replicas | default (and .Values.server.spread (not .Values.server.external) (gt (int .Values.server.replicas) 1) | ternary 2 1) }}
pools: {{ ne (toString $values.pools) "false" }}
labels: {{ ne (toString $values.labels) "false" }}
names: {{ $values.names | default false }}
subnets: {{ ne (toString $values.releaseSubnets) "false" }}
outOfService: {{ ne (toString $values.releaseOutOfService) "false" }}
heals: {{ ne (toString $healing.enabled) "false" }}
skips: {{ ne (toString $healing.skipUnknownNodes) "false" }}
retires: {{ $retire.enabled | default false }}
afterMinutes: {{ $retire.afterMinutes | default 15 }}
perHour: {{ $retire.perHour | default 6 }}
resources: {{ $values.resources | default (dict "requests" (dict "cpu" "20m" "memory" "64Mi") "limits" (dict "memory" "256Mi")) | toJson }}
podAnnotations: {{ $values.podAnnotations | default dict | toJson }}
extraArgs: {{ $values.extraArgs | default list | toJson }}
{{- else if $retire.enabled }}
{{- fail "controller.retireNodes.enabled has no effect without controller.enabled: set both, or neither" }}
{{- else if $values.names }}
{{- fail "controller.names has no effect without controller.enabled: set both, or neither" }}
{{- end }}
{{- end }}

{{/* The Secrets in which it keeps the settings. */}}
{{- define "quorate.settingsSecrets" -}}
quorate-settings{{ range until 8 }}, quorate-settings-{{ . }}{{ end }}
{{- end }}

{{/* A Role of the controller, and its binding. Takes a list: the root, their name, their namespace, the rules. */}}
{{- define "quorate.controllerRole" -}}
{{- $metadata := dict "name" (index . 1) "namespace" (index . 2) "labels" (include "quorate.labels" "controller" | fromYaml) -}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- toYaml $metadata | nindent 2 }}
rules:
  {{- range slice . 3 }}
  - {{ . }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- toYaml $metadata | nindent 2 }}
{{ include "quorate.binding" (list (first .) "Role" (index . 1) "quorate-controller") }}
{{- end }}

{{/* The kinds of objects, and their statuses. */}}
{{- define "quorate.kinds" -}}
pools, reservations, undeclaredranges, quorateclusters
{{- end }}
{{- define "quorate.statuses" -}}
{{ include "quorate.kinds" . | replace "," "/status," }}/status
{{- end }}
