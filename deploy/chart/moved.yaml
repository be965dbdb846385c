# Values that are refused with the name of their right place: those that have moved, and those that most other charts
# have elsewhere.
image.repository: image.registry
imagePullSecrets: image.pullSecrets
nodeSelector: server.nodeSelector
persistence: server.storage
replicaCount: server.replicas
resources: server.resources
serviceMonitor: podMonitor
tolerations: server.tolerations
