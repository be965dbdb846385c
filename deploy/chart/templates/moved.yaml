{{- /* A schema cannot word its own errors, so it lets the values of moved.yaml through to here. */}}
{{- range $old, $new := .Files.Get "moved.yaml" | fromYaml }}
{{- $parent := $.Values }}
{{- range splitList "." $old | initial }}{{ $parent = get $parent . }}{{ end }}
{{- if hasKey $parent (splitList "." $old | last) }}
{{- fail (printf "the value %s is called %s in this chart: set that one instead" $old $new) }}
{{- end }}
{{- end }}
