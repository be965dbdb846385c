# Written by `make manifests` from deploy/chart/templates/agent.yaml.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: quorate-agent
  namespace: "quorate"
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: agent
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
      app.kubernetes.io/component: agent
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      # Share of nodes that are updated at the same time. CNI networks give addresses without an agent. Pods with claims
      # for DRANET wait for the agent of their node.
      maxUnavailable: 10%
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate
        app.kubernetes.io/component: agent
    spec:
      serviceAccountName: quorate-agent
      automountServiceAccountToken: false
      # The agent finds the replicas through the variables of their services (QUORATE_0_SERVICE_HOST and so on).
      enableServiceLinks: true
      priorityClassName: quorate-critical
      # The agent must work before any pod network does, so it uses the node's.
      hostNetwork: true
      dnsPolicy: Default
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
          image: "quorate-agent:0.5.0"
          imagePullPolicy: IfNotPresent
          args:
            - run
            # Name of this Kubernetes cluster. Change it if several clusters share one Quorate: each needs its own name.
            # Best before the first pod gets an address, since running pods keep the old name until they end.
            - --cluster=kubernetes
            # Number of replicas. Must match the StatefulSet, so that agents report a missing replica.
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
          ports:
            # Metrics and probes, on the node's loopback address only. If another program uses the port, change both numbers
            # and add --http-listen=127.0.0.1:PORT to the arguments.
            - { name: http, containerPort: 7602, hostPort: 7602, hostIP: 127.0.0.1 }
          livenessProbe:
            httpGet: { host: 127.0.0.1, path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { host: 127.0.0.1, path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 2
            failureThreshold: 3
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            limits:
              memory: 128Mi
            requests:
              cpu: 20m
              memory: 32Mi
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
            - { name: multus-results, mountPath: "/var/lib/cni/multus/results", readOnly: true }
            # HostToContainer makes network namespaces visible that are created later. Without it, the agent cannot see which
            # containers are gone, and releases nothing for them.
            - { name: netns, mountPath: /run/netns, readOnly: true, mountPropagation: HostToContainer }
            # The container runtime's socket. The whole folder is mounted, because a restarted runtime creates a new socket.
            # Some runtimes also keep network namespaces there.
            - { name: containerd, mountPath: /run/containerd, readOnly: true, mountPropagation: HostToContainer }
            - { name: crio, mountPath: /run/crio, readOnly: true, mountPropagation: HostToContainer }
      volumes:
        - { name: cni-bin, hostPath: { path: "/opt/cni/bin", type: DirectoryOrCreate } }
        # No type: the container runtime creates it. On Talos, the kubelet cannot write there.
        - { name: node-file, hostPath: { path: /etc/cni/net.d/quorate.d } }
        - { name: state, hostPath: { path: /var/lib/cni/quorate, type: DirectoryOrCreate } }
        # Nodes of k3d have no machine id. An empty file means the same.
        - { name: machine-id, hostPath: { path: /etc/machine-id, type: FileOrCreate } }
        - { name: cni-results, hostPath: { path: /var/lib/cni/results, type: DirectoryOrCreate } }
        - { name: multus-results, hostPath: { path: "/var/lib/cni/multus/results", type: DirectoryOrCreate } }
        - { name: netns, hostPath: { path: /run/netns, type: DirectoryOrCreate } }
        - { name: containerd, hostPath: { path: /run/containerd, type: DirectoryOrCreate } }
        - { name: crio, hostPath: { path: /run/crio, type: DirectoryOrCreate } }
        - name: tls
          secret:
            secretName: quorate-node-tls
            defaultMode: 0400
