clusterVersion: 1
replicas:
- name: q1
  version: "0.1.0"
  supports: 2
