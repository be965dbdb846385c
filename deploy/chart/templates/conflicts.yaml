{{- /* Values that contradict each other, or for which the message of the schema would not help. */}}
{{- $server := .Values.server }}
{{- $expose := $server.expose | default dict }}
{{- $type := $expose.type | default "None" }}
{{- if $server.external }}
{{- $seen := list }}
{{- range $server.external }}
{{- if not (regexMatch `^[A-Za-z0-9._-]+=(((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])\.){3}(25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}$` .) }}
{{- fail (printf "server.external has %q: write NAME=IP:PORT, such as quorate-0=10.0.0.10:30760. The plugin does not resolve host names" .) }}
{{- end }}
{{- range splitList "=" . }}
{{- if has . $seen }}{{ fail (printf "server.external has %s twice: each replica has its own name and address" .) }}{{ end }}
{{- $seen = append $seen . }}
{{- end }}
{{- end }}
{{- $enrolment := .Values.enrolment | default dict }}
{{- range $name, $isSet := dict
  "backup" (include "quorate.backup" .)
  "enrolment.days" (ne (int ($enrolment.days | default 7)) 7)
  "enrolment.sharedCertificate" (ne ($enrolment.sharedCertificate | default "auto") "auto")
  "networkPolicy.enabled" .Values.networkPolicy.enabled
  "podMonitor.enabled" .Values.podMonitor.enabled
  "prometheusRule.enabled" .Values.prometheusRule.enabled
  "server.clusterIPs" $server.clusterIPs
  "server.expose" (ne $type "None")
  "tls.method=certManager" (eq .Values.tls.method "certManager")
  "tls.refuse" .Values.tls.refuse }}
{{- if $isSet }}{{ fail (printf "%s cannot be used with server.external: set it in the cluster that has the replicas" $name) }}{{ end }}
{{- end }}
{{- else if and (eq ($server.storage.type | default "") "emptyDir") (not (include "quorate.controller" . | fromYaml).heals) }}
{{- fail "server.storage.type=emptyDir needs the controller, which brings the data back when the replicas' pods are gone: set controller.enabled=true, and leave controller.healing.enabled on" }}
{{- else if and (eq ($server.storage.type | default "") "emptyDir") $server.storage.className }}
{{- fail "server.storage.className has no effect with server.storage.type=emptyDir: set only one of them" }}
{{- else if and $server.hostNetwork (not $server.spread) }}
{{- fail "server.hostNetwork needs server.spread=true: two replicas on one node would use the same ports" }}
{{- else if and $server.hostNetwork .Values.networkPolicy.enabled }}
{{- fail "networkPolicy.enabled has no effect with server.hostNetwork: use the firewall of the nodes" }}
{{- end }}
{{- range $name, $list := dict "server.clusterIPs" $server.clusterIPs "server.expose.replicas" $expose.replicas }}
{{- if and $list (ne (len $list) (int $server.replicas)) }}
{{- fail (printf "%s needs one entry for each of the %d replicas, but has %d" $name (int $server.replicas) (len $list)) }}
{{- end }}
{{- end }}
{{- if and $expose.sourceRanges (eq $type "NodePort") }}
{{- fail "server.expose.sourceRanges has no effect on node ports: use server.expose.type=LoadBalancer, or the firewall of the nodes" }}
{{- end }}
{{- if has "admin/admin" (.Values.tls.refuse | default list) }}
{{- fail "tls.refuse has admin/admin, which the chart's jobs use: replace that certificate, and refuse its old key as sha256:HEX" }}
{{- end }}
