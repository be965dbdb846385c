{{- if eq .Values.tls.method "certManager" }}
{{- if and (lookup "apps/v1" "StatefulSet" .Release.Namespace "quorate") (lookup "v1" "Secret" .Release.Namespace "quorate-server-tls") }}
{{- fail "the replicas have the certificates of the Secret quorate-server-tls, and would refuse those of cert-manager: keep tls.method as it was. If they do not use that Secret, delete it" }}
{{- end }}
{{- $enrolment := include "quorate.enrolment" . | fromYaml }}
{{- if or $enrolment.enabled (not .Values.tls.issuerRef) }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "quorate.metadata" (list . "quorate-self-signed" "tls") | nindent 2 }}
spec:
  selfSigned: {}
{{- end }}
{{- if $enrolment.enabled }}
---
# Never below the main authority: the replicas could then sign certificates of every role.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "quorate.metadata" (list . "quorate-node-ca" "tls") | nindent 2 }}
spec:
  secretName: quorate-node-ca
  commonName: Quorate CA for nodes
  isCA: true
  duration: 87600h
  privateKey: { algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Never }
  issuerRef: { kind: Issuer, name: quorate-self-signed }
{{- end }}
{{- if not .Values.tls.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "quorate.metadata" (list . "quorate-ca" "tls") | nindent 2 }}
spec:
  secretName: quorate-ca
  commonName: Quorate CA
  isCA: true
  duration: 87600h
  # With a new key, renewed certificates would be refused by all that have older ones.
  privateKey: { algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Never }
  issuerRef: { kind: Issuer, name: quorate-self-signed }
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "quorate.metadata" (list . "quorate-ca" "tls") | nindent 2 }}
spec:
  ca: { secretName: quorate-ca }
{{- end }}
{{- $holders := dict "quorate-node" "node/*" "quorate-admin" "admin/admin" }}
{{- if include "quorate.backup" . }}{{ $_ := set $holders "quorate-backup" "backup/backup" }}{{ end }}
{{- if include "quorate.controller" . }}{{ $_ := set $holders "quorate-controller" (print "controller/" .Values.clusterName) }}{{ end }}
{{- range until (int .Values.server.replicas) }}
{{- $_ := set $holders (print "quorate-" .) (print "peer/quorate-" .) }}
{{- end }}
{{- range $name, $holder := $holders }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "quorate.metadata" (list $ $name "tls") | nindent 2 }}
spec:
  secretName: {{ $name }}-tls
  commonName: {{ $name }}
  {{- if and (eq $holder "node/*") (include "quorate.trustOnly" $) }}
  # Without a URI it has no role, and replicas refuse it. Agents need only the `ca.crt` that comes with it.
  {{- else }}
  uris: ["quorate://{{ $holder }}"]
  {{- end }}
  {{- if hasPrefix "peer/" $holder }}
  dnsNames: [{{ $name }}, quorate.{{ $.Release.Namespace }}.svc]
  usages: [digital signature, client auth, server auth]
  {{- else }}
  usages: [digital signature, client auth]
  {{- end }}
  duration: {{ mul $.Values.tls.days 24 }}h
  privateKey: { algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always }
  issuerRef: {{ $.Values.tls.issuerRef | default (dict "kind" "Issuer" "name" "quorate-ca") | toJson }}
{{- end }}
{{- else if .Values.tls.issuerRef }}
{{- fail "tls.issuerRef has no effect without tls.method=certManager: set both, or neither" }}
{{- end }}
