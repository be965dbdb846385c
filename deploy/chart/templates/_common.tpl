{{/* Labels of a component. Selectors use them and cannot be changed, so they name neither release nor version. */}}
{{- define "quorate.labels" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/component: {{ . }}
{{- end }}

{{/* The content of `metadata`, ending with the labels. Takes a list: the root, a name, a component. */}}
{{- define "quorate.metadata" -}}
name: {{ index . 1 }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "quorate.labels" (last .) | nindent 2 }}
{{- end }}

{{/* Labels or annotations from values. `--set` turns some texts into numbers, which Kubernetes refuses. */}}
{{- define "quorate.texts" -}}
{{- $texts := dict }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $texts $key (kindIs "string" $value | ternary $value (toJson $value)) }}{{ end }}
{{- end }}
{{- toYaml $texts }}
{{- end }}

{{/* The image of a container. Takes a list: the root, the name of the image. */}}
{{- define "quorate.image" -}}
{{- $image := (first .).Values.image }}
{{- $name := list (trimSuffix "/" $image.registry) (last .) | compact | join "/" -}}
image: {{ printf "%s:%s" $name ($image.tag | default (first .).Chart.AppVersion) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
{{- end }}

{{/* Where replicas and jobs run, and how they get their image. */}}
{{- define "quorate.placement" -}}
nodeSelector:
  {{- include "quorate.texts" (merge (dict "kubernetes.io/os" "linux") (.Values.server.nodeSelector | default dict)) | nindent 2 }}
{{- with .Values.server.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- end }}

{{/* How a replica or job reaches the replicas. Takes a list: the root, and true if it needs the node's network anyway. */}}
{{- define "quorate.network" -}}
{{- $root := first . }}
{{- if or $root.Values.server.hostNetwork (last .) }}
hostNetwork: true
dnsPolicy: {{ ternary "ClusterFirstWithHostNet" "Default" (empty $root.Values.server.external) }}
{{- end }}
{{- with $root.Values.server.clusterIPs }}
hostAliases:
  {{- range $i, $ip := . }}
  - { ip: {{ quote $ip }}, hostnames: [quorate-{{ $i }}.{{ $root.Release.Namespace }}.svc] }
  {{- end }}
{{- end }}
{{- end }}

{{/* The flags with which `quoratectl` reaches the replicas, as items of a list. */}}
{{- define "quorate.endpoints" -}}
{{- range .Values.server.external }}
- {{ print "--endpoints=" . | quote }}
{{- else }}
{{- range until (int .Values.server.replicas) }}
- --endpoints=quorate-{{ . }}=quorate-{{ . }}.{{ $.Release.Namespace }}.svc:7600
{{- end }}
{{- end }}
{{- end }}

{{/* The affinity of a pod with a certificate. Takes true if it runs only on the node of a replica. */}}
{{- define "quorate.nearReplicas" -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "quorate.labels" "server" | fromYaml)) -}}
# A node can read the Secrets and tokens of its pods. Those of the replicas must be trusted anyway.
affinity:
  podAffinity:
    {{- if . }}
    requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: {{ toJson $term }} }]
    {{- end }}
{{- end }}

{{/* The chosen entry of layouts.yaml, complete. */}}
{{- define "quorate.layout" -}}
{{- $all := .Files.Get "layouts.yaml" | fromYaml }}
{{- $layout := $all.standard }}
{{- range $key, $value := get $all .Values.nodes.layout }}{{ $_ := set $layout $key $value }}{{ end }}
{{- with .Values.nodes.cniBinDir }}{{ $_ := set $layout "cniBinDir" . }}{{ end }}
{{- with .Values.nodes.kubeletDir }}{{ $_ := set $layout "kubeletDir" . }}{{ end }}
{{- toYaml $layout }}
{{- end }}

{{/* The node's files that the plugin uses. */}}
{{- define "quorate.pluginVolumes" -}}
- { name: cni-bin, hostPath: { path: {{ (include "quorate.layout" . | fromYaml).cniBinDir | quote }}, type: DirectoryOrCreate } }
# No type: the container runtime creates it. On Talos, the kubelet cannot write there.
- { name: node-file, hostPath: { path: /etc/cni/net.d/quorate.d } }
- { name: state, hostPath: { path: /var/lib/cni/quorate, type: DirectoryOrCreate } }
# Nodes of k3d have no machine id. An empty file means the same.
- { name: machine-id, hostPath: { path: /etc/machine-id, type: FileOrCreate } }
{{- end }}

{{/* The values under `backup` with their defaults, or nothing without a place. `--reuse-values` can leave any of them out. */}}
{{- define "quorate.backup" -}}
{{- $values := .Values.backup | default dict }}
{{- $s3 := $values.s3 | default dict }}
{{- if and $values.claimName $s3.url }}{{ fail "backup.claimName and backup.s3.url are both set: choose one" }}{{ end }}
{{- if ne (empty $s3.url) (empty $s3.secretName) }}{{ fail "backup.s3.url and backup.s3.secretName need each other: set both, or neither" }}{{ end }}
{{- $daily := regexMatch "^(@(daily|midnight|weekly|monthly|yearly|annually)|[0-9]+ +[0-9]+ .*)$" ($values.schedule | default "") }}
{{- if and $daily (le (int ($values.maxAgeHours | default 13)) 24) }}
{{- fail "backup.schedule makes at most one backup a day: set backup.maxAgeHours above the hours between two, such as 25" }}
{{- end }}
{{- if or $values.claimName $s3.url -}}
claimName: {{ $values.claimName | default "" | quote }}
s3: {{ toJson $s3 }}
schedule: {{ $values.schedule | default "23 */6 * * *" | quote }}
keep: {{ $values.keep | default 28 }}
maxAgeHours: {{ $values.maxAgeHours | default 13 }}
{{- end }}
{{- end }}
