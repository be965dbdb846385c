# Written by `make manifests` from deploy/chart/templates/disruption.yaml.
# Lets `kubectl drain` evict one replica at a time, so that the other two keep a majority. Do not raise
# maxUnavailable. A replica that is not ready can be evicted only while the others are: without a majority none is
# ready, and drains must not take those that are left.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
  namespace: "quorate"
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
      app.kubernetes.io/component: server
