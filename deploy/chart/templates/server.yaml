{{- if not .Values.server.external }}
{{- $enrolment := include "quorate.enrolment" . | fromYaml }}
{{- $refused := .Values.tls.refuse | default list }}
{{- $hasClaims := ne (.Values.server.storage.type | default "") "emptyDir" }}
{{- if eq $enrolment.sharedCertificate "refuse" }}{{ $refused = append $refused "node/*" }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "quorate.metadata" (list . "quorate" "server") | nindent 2 }}
spec:
  serviceName: quorate
  replicas: {{ .Values.server.replicas }}
  # Start all replicas at once. A replica is ready only when a majority runs, so with the default policy the first one
  # would wait for the second for ever.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  updateStrategy:
    type: RollingUpdate
  # Keep the volumes when the StatefulSet is deleted or scaled down. They hold all allocations: if a majority of them is
  # lost, the cluster must be recovered.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      {{- include "quorate.labels" "server" | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "quorate.labels" "server" | nindent 8 }}
      {{- with .Values.server.podAnnotations }}
      annotations:
        {{- include "quorate.texts" . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: quorate-server
      automountServiceAccountToken: false
      # Replicas do not need the variables of services.
      enableServiceLinks: false
      priorityClassName: quorate-critical
      # The time of QUORATE_STOP_WAIT_S, and some more to hand over leadership, finish running calls and write a checkpoint.
      terminationGracePeriodSeconds: {{ add .Values.server.stopWaitSeconds 30 }}
      {{- include "quorate.placement" . | nindent 6 }}
      {{- with include "quorate.network" (list . false) }}{{ trim . | nindent 6 }}{{ end }}
      {{- if .Values.server.spread }}
      # Never run two replicas on the same node: if it fails, the majority could be lost.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "quorate.labels" "server" | nindent 18 }}
      # Spread replicas over zones if the cluster has several.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "quorate.labels" "server" | nindent 14 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: server
          {{- include "quorate.image" (list . "quorate-server") | nindent 10 }}
          args:
            - --name=$(POD_NAME)
            # A subfolder of the volume, because some file systems have a `lost+found` folder at the root.
            - --data-dir=/var/lib/quorate/data
            {{- $any := ternary "[::]" "0.0.0.0" .Values.server.ipv6 }}
            - --listen={{ $any }}:7600
            - --http-listen={{ $any }}:7601
            - --advertise=$(POD_NAME).$(POD_NAMESPACE).svc:7600
            # All replicas, one line for each. docs/operate/replicas.md says how to change their number.
            {{- range until (int .Values.server.replicas) }}
            - --peer=quorate-{{ . }}=quorate-{{ . }}.$(POD_NAMESPACE).svc:7600
            {{- end }}
            - --tls-ca=/etc/quorate/tls/ca.crt
            - --tls-cert=/etc/quorate/tls/$(POD_NAME).crt
            - --tls-key=/etc/quorate/tls/$(POD_NAME).key
            - --log-format=json
            {{- range .Values.server.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # A rolling update deletes a healthy replica even if one with a lower number is down. It then goes on serving
            # until that one is back.
            - name: QUORATE_STOP_WAIT_S
              value: {{ .Values.server.stopWaitSeconds | quote }}
            - { name: QUORATE_POOL_CONTROLLER, value: {{ quote .Values.clusterName }} }
            {{- if eq (toString .Values.server.rangesCreatePools) "false" }}
            - { name: QUORATE_RANGES_CREATE_POOLS, value: "false" }
            {{- end }}
            {{- if include "quorate.controller" . }}
            - { name: QUORATE_EXPECTED_CONTROLLER, value: {{ quote .Values.clusterName }} }
            {{- end }}
            {{- if (include "quorate.controller" . | fromYaml).heals }}
            - { name: QUORATE_HEALING_CONTROLLER, value: {{ quote .Values.clusterName }} }
            {{- end }}
            {{- if or (not $enrolment.enabled) (eq (dig "sharedCertificate" "" (.Values.enrolment | default dict) | toString) "always") }}
            - { name: QUORATE_END_SHARED_CERTIFICATE_S, value: "0" }
            {{- end }}
            {{- if $enrolment.enabled }}
            # Nodes can enrol once these files exist.
            - { name: QUORATE_NODE_CA_CERT, value: /etc/quorate/node-ca/tls.crt }
            - { name: QUORATE_NODE_CA_KEY, value: /etc/quorate/node-ca/tls.key }
            - { name: QUORATE_NODE_CERTIFICATE_S, value: {{ mul $enrolment.days 86400 | quote }} }
            {{- end }}
            {{- with $refused }}
            - { name: QUORATE_REFUSE, value: {{ uniq . | join "," | quote }} }
            {{- end }}
            {{- with include "quorate.backup" . | fromYaml }}
            - name: QUORATE_BACKUP_MAX_AGE_S
              value: {{ mul .maxAgeHours 3600 | quote }}
            {{- end }}
          ports:
            - { name: grpc, containerPort: 7600 }
            - { name: http, containerPort: 7601 }
          # HTTP uses TLS on all addresses except loopback. Clients need no certificate.
          startupProbe:
            httpGet: { scheme: HTTPS, path: /livez, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
            # Allows five minutes, since replaying the log after a crash can take that long.
            failureThreshold: 150
          livenessProbe:
            httpGet: { scheme: HTTPS, path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Also ready before the initialization, which needs all replicas: a rolling update must get through to each.
          readinessProbe:
            httpGet: { scheme: HTTPS, path: "/readyz?or=uninitialized", port: http }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          # No CPU limit: the others would take a throttled leader for dead and elect a new one.
          resources:
            {{- toYaml .Values.server.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
            - { name: tls, mountPath: /etc/quorate/tls, readOnly: true }
            {{- if $enrolment.enabled }}
            - { name: node-ca, mountPath: /etc/quorate/node-ca, readOnly: true }
            {{- end }}
      volumes:
        - name: tls
          # Readable by the pod's group (65532).
          {{- if eq .Values.tls.method "certManager" }}
          projected:
            defaultMode: 0440
            sources:
              {{- range until (int .Values.server.replicas) }}
              - secret:
                  name: quorate-{{ . }}-tls
                  items:
                    - { key: tls.crt, path: quorate-{{ . }}.crt }
                    - { key: tls.key, path: quorate-{{ . }}.key }
                    {{- if eq . 0 }}
                    - { key: ca.crt, path: ca.crt }
                    {{- end }}
              {{- end }}
          {{- else }}
          secret:
            secretName: quorate-server-tls
            defaultMode: 0440
          {{- end }}
        {{- if $enrolment.enabled }}
        - name: node-ca
          secret:
            secretName: quorate-node-ca
            defaultMode: 0440
            {{- if ne .Values.tls.method "certManager" }}
            # An installation whose nodes share one certificate may not have this Secret.
            optional: true
            {{- end }}
        {{- end }}
  {{- if not $hasClaims }}
        # No sizeLimit: the kubelet would evict all replicas at about the same time.
        - { name: data, emptyDir: {} }
  {{- else }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          {{- include "quorate.labels" "server" | nindent 10 }}
      spec:
        {{- with .Values.server.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: {{ .Values.server.storage.size | quote }}
  {{- end }}
{{- end }}
