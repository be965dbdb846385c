{{- $layout := include "quorate.layout" . | fromYaml }}
{{- $multusResults := print (.Values.nodes.multusCniDir | default "/var/lib/cni/multus") "/results" | clean }}
{{- $enrols := (include "quorate.enrolment" . | fromYaml).tokens }}
{{- $servesDra := (.Values.dra | default dict).enabled }}
{{- $podResources := print $layout.kubeletDir "/pod-resources" | clean }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "quorate.metadata" (list . "quorate-agent" "agent") | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "quorate.labels" "agent" | nindent 6 }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      # Share of nodes that are updated at the same time. CNI networks give addresses without an agent. Pods with claims
      # for DRANET wait for the agent of their node.
      maxUnavailable: {{ ternary "100%" "10%" .Values.agent.uninstall }}
  template:
    metadata:
      labels:
        {{- include "quorate.labels" "agent" | nindent 8 }}
      {{- with .Values.agent.podAnnotations }}
      annotations:
        {{- include "quorate.texts" . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: quorate-agent
      automountServiceAccountToken: false
      # The agent finds the replicas through the variables of their services (QUORATE_0_SERVICE_HOST and so on).
      enableServiceLinks: true
      priorityClassName: quorate-critical
      # The agent must work before any pod network does, so it uses the node's.
      hostNetwork: true
      dnsPolicy: Default
      {{- if $layout.hostPID }}
      hostPID: true
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      # Run on every Linux node, whatever its taints: without an agent, the node has no CNI plugin from Quorate.
      tolerations:
        - operator: Exists
      nodeSelector:
        kubernetes.io/os: linux
      terminationGracePeriodSeconds: 15
      securityContext:
        # Root, because the agent writes into folders of the node that belong to root. It needs no capabilities. If one of
        # these folders belongs to another user on your nodes, see docs/operate/platforms.md.
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
        # Lets the container use the node's folders if SELinux is enforced. Ignored on other nodes.
        seLinuxOptions:
          type: spc_t
      containers:
        - name: agent
          {{- include "quorate.image" (list . "quorate-agent") | nindent 10 }}
          args:
            - run
            # Name of this Kubernetes cluster. Change it if several clusters share one Quorate: each needs its own name.
            # Best before the first pod gets an address, since running pods keep the old name until they end.
            - --cluster={{ .Values.clusterName }}
            {{- with .Values.server.external }}
            - --replicas={{ len . }}
            {{- range . }}
            - {{ print "--endpoint=" . | quote }}
            {{- end }}
            {{- else }}
            # Number of replicas. Must match the StatefulSet, so that agents report a missing replica.
            - --replicas={{ .Values.server.replicas }}
            {{- end }}
            - --tls-ca=/etc/quorate/tls/ca.crt
            - --tls-cert=/etc/quorate/tls/tls.crt
            - --tls-key=/etc/quorate/tls/tls.key
            - --log-format=json
            {{- if ne (int .Values.agent.port) 7602 }}
            - --http-listen=127.0.0.1:{{ .Values.agent.port }}
            {{- end }}
            {{- if ne $multusResults "/var/lib/cni/multus/results" }}
            - {{ print "--cni-cache-dir=/var/lib/cni/results," $multusResults | quote }}
            {{- end }}
            {{- if .Values.agent.uninstall }}
            - --uninstall-when-empty
            {{- end }}
            {{- range .Values.agent.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            {{- if $enrols }}
            # The node uses --tls-cert, if that exists, only until it has enrolled.
            - { name: QUORATE_AGENT_TOKEN_FILE, value: /etc/quorate/token/token }
            {{- end }}
            {{- if $servesDra }}
            - { name: QUORATE_AGENT_DRA_PROFILES, value: /etc/quorate/dra/profiles.yaml }
            - { name: QUORATE_AGENT_KUBELET_SOCKET, value: {{ print $podResources "/kubelet.sock" | quote }} }
            {{- end }}
          ports:
            # Metrics and probes, on the node's loopback address only. If another program uses the port, change both numbers
            # and add --http-listen=127.0.0.1:PORT to the arguments.
            - { name: http, containerPort: {{ .Values.agent.port }}, hostPort: {{ .Values.agent.port }}, hostIP: 127.0.0.1 }
          livenessProbe:
            httpGet: { host: 127.0.0.1, path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { host: 127.0.0.1, path: {{ ternary (quote "/readyz?or=uninitialized") "/readyz" $enrols }}, port: http }
            periodSeconds: 5
            timeoutSeconds: 2
            failureThreshold: 3
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              {{- with $layout.capabilities }}
              add: {{ toJson . }}
              {{- end }}
          resources:
            {{- toYaml .Values.agent.resources | nindent 12 }}
          # Folders of the node are mounted at the same path in the container, because the plugin runs on the node and uses
          # the paths in the node file. Only the folder of the plugins may have another path on the node.
          volumeMounts:
            - { name: cni-bin, mountPath: /opt/cni/bin }
            - { name: node-file, mountPath: /etc/cni/net.d/quorate.d }
            - { name: state, mountPath: /var/lib/cni/quorate }
            - { name: machine-id, mountPath: /etc/machine-id, readOnly: true }
            - { name: tls, mountPath: /etc/quorate/tls, readOnly: true }
            # Cached CNI results show which containers have addresses from the plugin that Quorate takes over from.
            - { name: cni-results, mountPath: /var/lib/cni/results, readOnly: true }
            {{- if ne $multusResults "/var/lib/cni/results" }}
            - { name: multus-results, mountPath: {{ quote $multusResults }}, readOnly: true }
            {{- end }}
            # HostToContainer makes network namespaces visible that are created later. Without it, the agent cannot see which
            # containers are gone, and releases nothing for them.
            - { name: netns, mountPath: /run/netns, readOnly: true, mountPropagation: HostToContainer }
            # The container runtime's socket. The whole folder is mounted, because a restarted runtime creates a new socket.
            # Some runtimes also keep network namespaces there.
            {{- range $name, $path := $layout.runtimes }}
            - { name: {{ $name }}, mountPath: {{ $path }}, readOnly: true, mountPropagation: HostToContainer }
            {{- end }}
            {{- if $enrols }}
            - { name: token, mountPath: /etc/quorate/token, readOnly: true }
            {{- end }}
            {{- if $servesDra }}
            - { name: dra-profiles, mountPath: /etc/quorate/dra, readOnly: true }
            - { name: dranet, mountPath: /var/run/dranet, mountPropagation: HostToContainer }
            # The kubelet's list of pods shows when a claim is no longer used.
            - { name: pod-resources, mountPath: {{ quote $podResources }}, readOnly: true }
            {{- end }}
      volumes:
        {{- include "quorate.pluginVolumes" . | nindent 8 }}
        - { name: cni-results, hostPath: { path: /var/lib/cni/results, type: DirectoryOrCreate } }
        {{- if ne $multusResults "/var/lib/cni/results" }}
        - { name: multus-results, hostPath: { path: {{ quote $multusResults }}, type: DirectoryOrCreate } }
        {{- end }}
        - { name: netns, hostPath: { path: /run/netns, type: DirectoryOrCreate } }
        {{- range $name, $path := $layout.runtimes }}
        - { name: {{ $name }}, hostPath: { path: {{ $path }}, type: DirectoryOrCreate } }
        {{- end }}
        - name: tls
          secret:
            secretName: quorate-node-tls
            defaultMode: 0400
            {{- if include "quorate.trustOnly" . }}
            items: [{ key: ca.crt, path: ca.crt }]
            {{- end }}
        {{- if $enrols }}
        # It proves the node's name to the replicas. The Kubernetes API refuses this audience.
        - name: token
          projected:
            defaultMode: 0400
            sources:
              - serviceAccountToken: { audience: quorate, expirationSeconds: 3600, path: token }
        {{- end }}
        {{- if $servesDra }}
        # Optional, so that the agent still serves CNI networks if the ConfigMap is deleted.
        - { name: dra-profiles, configMap: { name: quorate-dra, optional: true } }
        - { name: dranet, hostPath: { path: /var/run/dranet, type: DirectoryOrCreate } }
        - { name: pod-resources, hostPath: { path: {{ quote $podResources }}, type: DirectoryOrCreate } }
        {{- end }}
