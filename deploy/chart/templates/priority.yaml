# Pods on networks with Quorate cannot start while it is down, so it has a higher priority than they have. Some clusters
# allow system-node-critical only in kube-system, so this is a class of its own.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: quorate-critical
  labels:
    app.kubernetes.io/name: quorate
value: 1000000000
preemptionPolicy: PreemptLowerPriority
description: For Quorate, which assigns addresses to pods.
