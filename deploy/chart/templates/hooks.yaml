{{- /* The hooks, in the order in which they run. `quoratectl hook --help` says what each one does. */}}
{{- $before := "pre-install,pre-upgrade" }}
{{- $after := "post-install,post-upgrade,post-rollback" }}
{{- $wait := .Values.hooks.waitSeconds }}
{{- $hooks := list }}
{{- $cluster := print " --cluster=" .Values.clusterName }}
{{- if .Values.server.external }}
{{- $hooks = append $hooks (dict "events" $before "args" (print "join" $cluster)) }}
{{- if not .Values.agent.uninstall }}
{{- $hooks = append $hooks (dict "events" $after "args" (print "agents" $cluster) "wait" $wait) }}
{{- end }}
{{- $hooks = append $hooks (dict "events" "pre-delete" "args" (print "leave" $cluster) "account" "quorate-uninstall") }}
{{- else }}
{{- if eq .Values.tls.method "job" }}
{{- /* Only the CronJob deletes the shared certificate: the next hook may find that nodes still use it. */}}
{{- $shared := (include "quorate.enrolment" . | fromYaml).sharedCertificate | replace "refuse" "auto" }}
{{- $hooks = append $hooks (dict "events" $before "args" (include "quorate.certificatesArgs" .) "shared" $shared) }}
{{- end }}
{{- $hooks = append $hooks (dict "events" $before "args" (ternary "prepare" "prepare --skip-replica-check" .Values.hooks.checkReplicas)) }}
{{- /* A rollback is often the repair of a missing replica. It still must not delete a member. */}}
{{- $hooks = append $hooks (dict "events" "pre-rollback" "args" "prepare --skip-replica-check" "name" "rollback") }}
{{- if not .Values.agent.uninstall }}
{{- $hooks = append $hooks (dict "events" $after "args" (print "initialize" $cluster) "wait" $wait "duringSync" true) }}
{{- $hooks = append $hooks (dict "events" $after "args" "check --plugin=/opt/cni/bin/quorate" "wait" $wait "onNode" true "secret" "quorate-admin-tls" "account" "quorate-agent") }}
{{- end }}
{{- $hooks = append $hooks (dict "events" "pre-delete" "args" "uninstall" "account" "quorate-uninstall") }}
{{- end }}
{{- $controller := "off" }}
{{- with include "quorate.controller" . | fromYaml }}{{ $controller = ternary "heals" "keeps-settings" .heals }}{{ end }}
{{- range $weight, $hook := $hooks }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quorate.metadata" (list $ (print "quorate-" (.name | default (splitList " " .args | first))) "job") | nindent 2 }}
  {{- include "quorate.hook" (list .events $weight) | nindent 2 }}
    {{- if .duringSync }}
    # Argo CD begins a later wave or phase only when every agent is ready, also those of nodes that are down.
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/sync-wave: "0"
    {{- end }}
spec:
  {{- include "quorate.job" (set (merge $hook (dict "account" "quorate-hooks" "wait" 20 "controller" $controller)) "root" $) | nindent 2 }}
{{- end }}
