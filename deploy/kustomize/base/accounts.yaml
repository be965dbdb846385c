# Written by `make manifests` from deploy/chart/templates/accounts.yaml.
# Replicas and agents do not use the Kubernetes API. These accounts have no permissions, and their pods get no token for it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quorate-server
  namespace: "quorate"
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
automountServiceAccountToken: false
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quorate-agent
  namespace: "quorate"
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: agent
automountServiceAccountToken: false
