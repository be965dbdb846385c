# What `kubectl kustomize deploy/kustomize/base` gave in 0.1.0. Installations of it must be able to move on.
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: agent
    app.kubernetes.io/name: quorate
  name: quorate-agent
  namespace: quorate
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
  name: quorate-server
  namespace: quorate
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
  name: quorate
  namespace: quorate
spec:
  clusterIP: None
  ports:
  - name: grpc
    port: 7600
    targetPort: grpc
  - name: http
    port: 7601
    targetPort: http
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
  name: quorate-0
  namespace: quorate
spec:
  ports:
  - name: grpc
    port: 7600
    targetPort: grpc
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
    statefulset.kubernetes.io/pod-name: quorate-0
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
  name: quorate-1
  namespace: quorate
spec:
  ports:
  - name: grpc
    port: 7600
    targetPort: grpc
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
    statefulset.kubernetes.io/pod-name: quorate-1
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
  name: quorate-2
  namespace: quorate
spec:
  ports:
  - name: grpc
    port: 7600
    targetPort: grpc
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
    statefulset.kubernetes.io/pod-name: quorate-2
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
  name: quorate-client
  namespace: quorate
spec:
  ports:
  - name: grpc
    port: 7600
    targetPort: grpc
  - name: http
    port: 7601
    targetPort: http
  selector:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
  type: ClusterIP
---
apiVersion: scheduling.k8s.io/v1
description: Addresses of pods come from these.
kind: PriorityClass
metadata:
  labels:
    app.kubernetes.io/name: quorate
  name: quorate-critical
preemptionPolicy: PreemptLowerPriority
value: 1000000000
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
  name: quorate
  namespace: quorate
spec:
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: server
      app.kubernetes.io/name: quorate
  serviceName: quorate
  template:
    metadata:
      labels:
        app.kubernetes.io/component: server
        app.kubernetes.io/name: quorate
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/component: server
                app.kubernetes.io/name: quorate
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - args:
        - --name=$(POD_NAME)
        - --data-dir=/var/lib/quorate/data
        - --listen=0.0.0.0:7600
        - --http-listen=0.0.0.0:7601
        - --advertise=$(POD_NAME).$(POD_NAMESPACE).svc:7600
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
        image: quorate-server:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: http
            scheme: HTTPS
          periodSeconds: 10
          timeoutSeconds: 5
        name: server
        ports:
        - containerPort: 7600
          name: grpc
        - containerPort: 7601
          name: http
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: http
            scheme: HTTPS
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          limits:
            memory: 2Gi
          requests:
            cpu: 250m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 150
          httpGet:
            path: /livez
            port: http
            scheme: HTTPS
          periodSeconds: 2
          timeoutSeconds: 2
        volumeMounts:
        - mountPath: /var/lib/quorate
          name: data
        - mountPath: /etc/quorate/tls
          name: tls
          readOnly: true
      enableServiceLinks: false
      nodeSelector:
        kubernetes.io/os: linux
      priorityClassName: quorate-critical
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: quorate-server
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: server
            app.kubernetes.io/name: quorate
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: tls
        secret:
          defaultMode: 288
          secretName: quorate-server-tls
  updateStrategy:
    type: RollingUpdate
  volumeClaimTemplates:
  - metadata:
      labels:
        app.kubernetes.io/component: server
        app.kubernetes.io/name: quorate
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 8Gi
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: quorate
  name: quorate
  namespace: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: server
      app.kubernetes.io/name: quorate
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  labels:
    app.kubernetes.io/component: agent
    app.kubernetes.io/name: quorate
  name: quorate-agent
  namespace: quorate
spec:
  selector:
    matchLabels:
      app.kubernetes.io/component: agent
      app.kubernetes.io/name: quorate
  template:
    metadata:
      labels:
        app.kubernetes.io/component: agent
        app.kubernetes.io/name: quorate
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - run
        - --cluster=kubernetes
        - --replicas=3
        - --tls-ca=/etc/quorate/tls/ca.crt
        - --tls-cert=/etc/quorate/tls/tls.crt
        - --tls-key=/etc/quorate/tls/tls.key
        - --log-format=json
        env:
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        image: quorate-agent:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            host: 127.0.0.1
            path: /livez
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        name: agent
        ports:
        - containerPort: 7602
          hostIP: 127.0.0.1
          hostPort: 7602
          name: http
        readinessProbe:
          failureThreshold: 3
          httpGet:
            host: 127.0.0.1
            path: /readyz
            port: http
          periodSeconds: 5
          timeoutSeconds: 2
        resources:
          limits:
            memory: 128Mi
          requests:
            cpu: 20m
            memory: 32Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /opt/cni/bin
          name: cni-bin
        - mountPath: /etc/cni/net.d/quorate.d
          name: node-file
        - mountPath: /var/lib/cni/quorate
          name: state
        - mountPath: /etc/machine-id
          name: machine-id
          readOnly: true
        - mountPath: /etc/quorate/tls
          name: tls
          readOnly: true
        - mountPath: /run/netns
          mountPropagation: HostToContainer
          name: netns
          readOnly: true
        - mountPath: /run/containerd
          mountPropagation: HostToContainer
          name: containerd
          readOnly: true
        - mountPath: /run/crio
          mountPropagation: HostToContainer
          name: crio
          readOnly: true
      dnsPolicy: Default
      enableServiceLinks: true
      hostNetwork: true
      nodeSelector:
        kubernetes.io/os: linux
      priorityClassName: quorate-critical
      securityContext:
        runAsGroup: 0
        runAsUser: 0
        seLinuxOptions:
          type: spc_t
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: quorate-agent
      terminationGracePeriodSeconds: 15
      tolerations:
      - operator: Exists
      volumes:
      - hostPath:
          path: /opt/cni/bin
          type: DirectoryOrCreate
        name: cni-bin
      - hostPath:
          path: /etc/cni/net.d/quorate.d
          type: DirectoryOrCreate
        name: node-file
      - hostPath:
          path: /var/lib/cni/quorate
          type: DirectoryOrCreate
        name: state
      - hostPath:
          path: /etc/machine-id
          type: File
        name: machine-id
      - hostPath:
          path: /run/netns
          type: DirectoryOrCreate
        name: netns
      - hostPath:
          path: /run/containerd
          type: DirectoryOrCreate
        name: containerd
      - hostPath:
          path: /run/crio
          type: DirectoryOrCreate
        name: crio
      - name: tls
        secret:
          defaultMode: 256
          secretName: quorate-node-tls
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 10%
    type: RollingUpdate
