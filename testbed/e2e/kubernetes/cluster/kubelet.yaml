apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication:
  x509: { clientCAFile: /etc/ca.crt }
clusterDNS: [10.200.0.254]
clusterDomain: cluster.local
staticPodPath: /etc/manifests
volumePluginDir: /var/lib/kubelet/flex
# Take the machine as it is, and change none of its settings.
protectKernelDefaults: true
failSwapOn: false
failCgroupV1: false
oomScoreAdj: 0
# The disk is the machine's. However full it is, keep the pods, and the images, which cannot be pulled again.
evictionHard: { memory.available: 1Mi }
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
