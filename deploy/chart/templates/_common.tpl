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

{{/* The chosen entry of layouts.yaml, complete. */}}
{{- define "quorate.layout" -}}
{{- $all := .Files.Get "layouts.yaml" | fromYaml }}
{{- $layout := $all.standard }}
{{- range $key, $value := get $all .Values.nodes.layout }}{{ $_ := set $layout $key $value }}{{ end }}
{{- with .Values.nodes.cniBinDir }}{{ $_ := set $layout "cniBinDir" . }}{{ end }}
{{- toYaml $layout }}
{{- end }}

{{/* The node's files that the plugin uses. */}}
{{- define "quorate.pluginVolumes" -}}
- { name: cni-bin, hostPath: { path: {{ (include "quorate.layout" . | fromYaml).cniBinDir | quote }}, type: DirectoryOrCreate } }
- { name: node-file, hostPath: { path: /etc/cni/net.d/quorate.d, type: DirectoryOrCreate } }
- { name: state, hostPath: { path: /var/lib/cni/quorate, type: DirectoryOrCreate } }
# Nodes of k3d have no machine id. An empty file means the same.
- { name: machine-id, hostPath: { path: /etc/machine-id, type: FileOrCreate } }
{{- end }}
