{{- with include "quorate.controller" . | fromYaml }}
{{- $external := $.Values.server.external }}
# No address depends on it. Several may run at once, so it needs no election.
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "quorate.metadata" (list $ "quorate-controller" "controller") | nindent 2 }}
spec:
  replicas: {{ .replicas }}
  # On the host's network, a second pod would not find its port free.
  strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } }
  selector:
    matchLabels:
      {{- include "quorate.labels" "controller" | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "quorate.labels" "controller" | nindent 8 }}
      {{- with .podAnnotations }}
      annotations:
        {{- include "quorate.texts" . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: quorate-controller
      automountServiceAccountToken: true
      enableServiceLinks: false
      {{- include "quorate.placement" $ | nindent 6 }}
      {{- include "quorate.network" (list $ false) | trim | nindent 6 }}
      {{- if not $external }}
      {{- include "quorate.nearReplicas" false | nindent 6 }}
      {{- if and $.Values.server.spread (gt (int $.Values.server.replicas) 1) }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "quorate.labels" "controller" | nindent 18 }}
      {{- end }}
      {{- end }}
      securityContext:
        seccompProfile: { type: RuntimeDefault }
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
      containers:
        - name: controller
          {{- include "quorate.image" (list $ "quorate-server") | nindent 10 }}
          command: [/usr/local/bin/quoratectl]
          args:
            {{- include "quorate.endpoints" $ | trim | nindent 12 }}
            - --tls-ca=/etc/quorate/tls/ca.crt
            - --tls-cert=/etc/quorate/tls/tls.crt
            - --tls-key=/etc/quorate/tls/tls.key
            - controller
            - --cluster={{ $.Values.clusterName }}
            - "--http-listen={{ ternary "[::]" "0.0.0.0" $.Values.server.ipv6 }}:7603"
            - --log-format=json
            {{- if not .pools }}
            - --no-pools
            {{- end }}
            {{- if not .labels }}
            - --no-labels
            {{- end }}
            {{- if .names }}
            - --names
            {{- end }}
            {{- if not .heals }}
            - --no-healing
            {{- else if not .skips }}
            - --no-skipping
            {{- end }}
            {{- if not .subnets }}
            - --keep-subnets
            {{- end }}
            {{- if not .outOfService }}
            - --keep-out-of-service
            {{- end }}
            - --retire-after={{ .afterMinutes }}m
            {{- if .retires }}
            - --retire-nodes
            - --retire-per-hour={{ .perHour }}
            {{- end }}
            {{- range .extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- if not $external }}
          env: [{ name: QUORATE_SETTINGS_NAMESPACE, value: {{ quote $.Values.hooks.markerNamespace }} }]
          {{- end }}
          ports: [{ name: http, containerPort: 7603 }]
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{ toJson .resources }}
          volumeMounts: [{ name: tls, mountPath: /etc/quorate/tls, readOnly: true }]
      volumes:
        - name: tls
          projected:
            defaultMode: 0440
            sources:
              - secret: { name: quorate-node-tls, items: [{ key: ca.crt, path: ca.crt }] }
              - secret: { name: quorate-controller-tls, items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }] }
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "quorate.metadata" (list $ "quorate-controller" "controller") | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-controller
  labels:
    {{- include "quorate.labels" "controller" | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [nodes], verbs: [get, list, watch] }
  # Addresses wait for as long as these exist. It asks only for their metadata.
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get, list, watch] }
  - { apiGroups: [kubevirt.io], resources: [virtualmachines], verbs: [get, list, watch] }
  {{- if .labels }}
  - { apiGroups: [""], resources: [namespaces], verbs: [get, list, watch] }
  {{- end }}
  {{- if .heals }}
  # Only in a recovery, for the addresses on nodes that are down.
  - { apiGroups: [""], resources: [pods], verbs: [list] }
  - { apiGroups: [resource.k8s.io], resources: [resourceclaims], verbs: [get] }
  {{- if not $external }}
  # Only for a replica that does not answer, to see whether a node has its volume.
  - { apiGroups: [""], resources: [persistentvolumes], verbs: [get] }
  {{- end }}
  {{- end }}
  {{- if .names }}
  # For DNS names. Whoever can write EndpointSlices can redirect any Service.
  - { apiGroups: [""], resources: [services, pods], verbs: [list, watch] }
  - { apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, create, update, delete] }
  - { apiGroups: [events.k8s.io], resources: [events], verbs: [create] }
  {{- end }}
  {{- if .pools }}
  # `patch` is for its finalizer.
  - { apiGroups: [ipam.quorate.io], resources: [pools, reservations], verbs: [get, list, watch, patch] }
  - { apiGroups: [ipam.quorate.io], resources: [undeclaredranges], verbs: [list, watch, create, delete] }
  - { apiGroups: [ipam.quorate.io], resources: [quorateclusters], verbs: [get, create] }
  - { apiGroups: [ipam.quorate.io], resources: [{{ include "quorate.statuses" . }}], verbs: [patch] }
  # It deletes no pool if the object goes with its CRD.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [pools.ipam.quorate.io, reservations.ipam.quorate.io]
    verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quorate-controller
  labels:
    {{- include "quorate.labels" "controller" | nindent 4 }}
{{ include "quorate.binding" (list $ "ClusterRole" "quorate-controller" "quorate-controller") }}
{{- $createsEvents := "{ apiGroups: [events.k8s.io], resources: [events], verbs: [create] }" }}
{{- if or .pools .retires .outOfService }}
{{- /* Kubernetes keeps the events of objects without a namespace in `default`. */}}
{{ include "quorate.controllerRole" (list $ "quorate-controller-events" "default" $createsEvents) }}
{{- end }}
{{- if not $external }}
{{- $keepsSettings := printf `{ apiGroups: [""], resources: [secrets], resourceNames: [%s], verbs: [get, update] }` (include "quorate.settingsSecrets" $) }}
{{ include "quorate.controllerRole" (list $ "quorate-controller-settings" $.Values.hooks.markerNamespace $keepsSettings) }}
{{- if .heals }}
{{- $pods := list }}
{{- $claims := list }}
{{- range until (int $.Values.server.replicas) }}
{{- $pods = append $pods (printf "quorate-%d" .) }}
{{- $claims = append $claims (printf "data-quorate-%d" .) }}
{{- end }}
{{- $deletes := `{ apiGroups: [""], resources: [%s], resourceNames: %s, verbs: [get, delete] }` }}
{{ include "quorate.controllerRole" (list $ "quorate-controller-healing" $.Release.Namespace $createsEvents (printf $deletes "pods" (toJson $pods)) (printf $deletes "persistentvolumeclaims" (toJson $claims))) }}
{{- end }}
{{- end }}
{{- if .pools }}
---
{{- $definitions := $.Files.Get "files/crds.yaml" }}
{{- /* The rules about addresses need functions that came with Kubernetes 1.31. Before that, only the controller checks them. */}}
{{- if semverCompare "<1.31.0-0" $.Capabilities.KubeVersion.Version }}
{{- $definitions = regexReplaceAll " *- fieldPath: .*\n *message: .*\n *rule: .*\n" $definitions "" }}
{{- end }}
{{ $definitions }}
{{- end }}
{{- end }}
