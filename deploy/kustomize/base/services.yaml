# Written by `make manifests` from deploy/chart/templates/services.yaml.
#   quorate-0, -1, -2   One for each replica, with an address that stays when the pod is replaced. Used by the plugins, the
#                       agents and the other replicas. Agents read the addresses from their environment
#                       (QUORATE_0_SERVICE_HOST and so on), so they need neither DNS nor the Kubernetes API.
#   quorate             Headless service that the StatefulSet requires.
#   quorate-client      Any replica that is ready, for people and tools.
#
# All but quorate-client also lead to replicas that are not ready (publishNotReadyAddresses). Replicas become ready only
# once a majority is connected, so they must reach each other before that.
apiVersion: v1
kind: Service
metadata:
  name: quorate
  namespace: "quorate"
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
  ports:
    - { name: grpc, port: 7600, targetPort: grpc }
    - { name: http, port: 7601, targetPort: http }
---
apiVersion: v1
kind: Service
metadata:
  name: quorate-client
  namespace: "quorate"
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
  ports:
    - { name: grpc, port: 7600, targetPort: grpc }
    - { name: http, port: 7601, targetPort: http }
---
apiVersion: v1
kind: Service
metadata:
  name: quorate-0
  namespace: "quorate"
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
spec:
  type: ClusterIP
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
    statefulset.kubernetes.io/pod-name: quorate-0
  ports:
    - { name: grpc, port: 7600, targetPort: grpc }
---
apiVersion: v1
kind: Service
metadata:
  name: quorate-1
  namespace: "quorate"
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
spec:
  type: ClusterIP
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
    statefulset.kubernetes.io/pod-name: quorate-1
  ports:
    - { name: grpc, port: 7600, targetPort: grpc }
---
apiVersion: v1
kind: Service
metadata:
  name: quorate-2
  namespace: "quorate"
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
spec:
  type: ClusterIP
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
    statefulset.kubernetes.io/pod-name: quorate-2
  ports:
    - { name: grpc, port: 7600, targetPort: grpc }
