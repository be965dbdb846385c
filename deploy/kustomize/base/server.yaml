# Written by `make manifests` from deploy/chart/templates/server.yaml.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  namespace: "quorate"
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
spec:
  serviceName: quorate
  replicas: 3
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
      app.kubernetes.io/name: quorate
      app.kubernetes.io/component: server
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate
        app.kubernetes.io/component: server
    spec:
      serviceAccountName: quorate-server
      automountServiceAccountToken: false
      # Replicas do not need the variables of services.
      enableServiceLinks: false
      priorityClassName: quorate-critical
      # The time of QUORATE_STOP_WAIT_S, and some more to hand over leadership, finish running calls and write a checkpoint.
      terminationGracePeriodSeconds: 330
      nodeSelector:
        kubernetes.io/os: linux
      # Never run two replicas on the same node: if it fails, the majority could be lost.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: quorate
                  app.kubernetes.io/component: server
      # Spread replicas over zones if the cluster has several.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: quorate
              app.kubernetes.io/component: server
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
          image: "quorate-server:0.5.0"
          imagePullPolicy: IfNotPresent
          args:
            - --name=$(POD_NAME)
            # A subfolder of the volume, because some file systems have a `lost+found` folder at the root.
            - --data-dir=/var/lib/quorate/data
            - --listen=0.0.0.0:7600
            - --http-listen=0.0.0.0:7601
            - --advertise=$(POD_NAME).$(POD_NAMESPACE).svc:7600
            # All replicas, one line for each. docs/operate/replicas.md says how to change their number.
            - --peer=quorate-0=quorate-0.$(POD_NAMESPACE).svc:7600
            - --peer=quorate-1=quorate-1.$(POD_NAMESPACE).svc:7600
            - --peer=quorate-2=quorate-2.$(POD_NAMESPACE).svc:7600
            - --tls-ca=/etc/quorate/tls/ca.crt
            - --tls-cert=/etc/quorate/tls/$(POD_NAME).crt
            - --tls-key=/etc/quorate/tls/$(POD_NAME).key
            - --log-format=json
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
              value: "300"
            - { name: QUORATE_POOL_CONTROLLER, value: "kubernetes" }
            # Nodes can enrol once these files exist.
            - { name: QUORATE_NODE_CA_CERT, value: /etc/quorate/node-ca/tls.crt }
            - { name: QUORATE_NODE_CA_KEY, value: /etc/quorate/node-ca/tls.key }
            - { name: QUORATE_NODE_CERTIFICATE_S, value: "604800" }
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
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 512Mi
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
            - { name: tls, mountPath: /etc/quorate/tls, readOnly: true }
            - { name: node-ca, mountPath: /etc/quorate/node-ca, readOnly: true }
      volumes:
        - name: tls
          # Readable by the pod's group (65532).
          secret:
            secretName: quorate-server-tls
            defaultMode: 0440
        - name: node-ca
          secret:
            secretName: quorate-node-ca
            defaultMode: 0440
            # An installation whose nodes share one certificate may not have this Secret.
            optional: true
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: quorate
          app.kubernetes.io/component: server
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: "8Gi"
