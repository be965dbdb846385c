apiVersion: v2
name: quorate
description: IP address management for Kubernetes CNI networks, replicated with Raft
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.27.0-0"
keywords: [ipam, cni, multus, networking]
