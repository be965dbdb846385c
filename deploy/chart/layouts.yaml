# The choices for `nodes.layout`. Each one lists how it differs from `standard`.
#
#   cniBinDir      folder of the CNI plugins
#   runtimes       folders with the sockets of container runtimes, by the name of their volume
#   kubeletDir     the kubelet's --root-dir
#   capabilities   what the agent needs besides being root
#   hostPID        whether the agent must see the processes of the node
standard:
  cniBinDir: /opt/cni/bin
  kubeletDir: /var/lib/kubelet
  runtimes: { containerd: /run/containerd, crio: /run/crio }
# cri-dockerd names network namespaces by process numbers.
docker:
  hostPID: true
  capabilities: [SYS_PTRACE]
gke:
  cniBinDir: /home/kubernetes/bin
k0s:
  kubeletDir: /var/lib/k0s/kubelet
  runtimes: { k0s: /run/k0s }
k3d:
  cniBinDir: /bin
  runtimes: { k3s: /run/k3s }
k3s:
  cniBinDir: /var/lib/rancher/k3s/data/cni
  runtimes: { k3s: /run/k3s }
# With --flannel-backend=none, k3s leaves containerd its default folder.
k3s-no-flannel:
  runtimes: { k3s: /run/k3s }
# Before 1.28.15, 1.29.10, 1.30.6 and 1.31.2. Each upgrade of k3s makes a new folder, so restart the agents then.
k3s-old:
  cniBinDir: /var/lib/rancher/k3s/data/current/bin
  runtimes: { k3s: /run/k3s }
# The folder of the plugins belongs to the user `kube`.
kubespray:
  capabilities: [DAC_OVERRIDE]
microk8s:
  cniBinDir: /var/snap/microk8s/current/opt/cni/bin
  kubeletDir: /var/snap/microk8s/common/var/lib/kubelet
  runtimes: { microk8s: /var/snap/microk8s/common/run }
openshift:
  cniBinDir: /var/lib/cni/bin
  runtimes: { crio: /run/crio }
rke2:
  runtimes: { k3s: /run/k3s }
