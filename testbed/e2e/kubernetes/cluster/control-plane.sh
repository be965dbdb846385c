# The first process of the cluster, in new network, mount and pid namespaces. Starts the nodes, the control plane and DNS.
#
#   10.200.0.254    API server and DNS      10.96.0.0/16     services
#   10.200.0.N      node N                  10.244.N.0/24    pods of node N
set -euo pipefail
DIR=$1
PARTS=$(dirname "$0")
. "$PARTS/wait.sh"
. "$PARTS/cgroups.sh"
(($$ == 1)) || fail "This script changes mounts and interfaces. Start it with cluster.sh."
# GOGC trades memory for processor time.
export KUBECONFIG=$DIR/kubeconfig HOME=/run GOGC=200

start() {
  "$@" &>>"$DIR/logs/$1.log" &
  echo $! >"$DIR/$1.pid"
}

# Keeps a hosts file for each service, and makes the dnsmasq with that process id read them again.
publish_services() {
  local name address
  kubectl get services --all-namespaces --watch \
    -o 'jsonpath={.metadata.name}.{.metadata.namespace} {.spec.clusterIP}{"\n"}' |
    while read -r name address; do
      [[ $address == 10.* ]] || continue
      echo "$address $name.svc.cluster.local" >"/run/hosts/$name"
      kill -HUP "$1"
    done
}

boot_node() {
  local n=$1 i
  within 30 renew_cgroups "node-$n"
  unshare --net --uts --ipc --mount-proc --pid --fork bash "$PARTS/node.sh" "$DIR" "$n" &>>"logs/node-$n.log" &
  within 30 pgrep -P $!
  pgrep -P $! >"node-$n/pid"
  for i in 0 1; do
    # The kernel takes its time to remove those of an earlier boot.
    ip link delete "node$n-$i" 2>/dev/null || true
    ip link add "node$n-$i" master "switch$i" up type veth peer name "eth$i" netns $!
  done
  ip route replace "10.244.$n.0/24" via "10.200.0.$n"
}

boot_kubernetes() {
  local common=(--kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0)
  rm -f api-ready
  start etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.200.0.254 \
    --service-cluster-ip-range 10.96.0.0/16 --authorization-mode RBAC --allow-privileged \
    --tls-cert-file api.crt --tls-private-key-file api.key --client-ca-file ca.crt \
    --kubelet-client-certificate admin.crt --kubelet-client-key admin.key --kubelet-preferred-address-types InternalIP \
    --feature-gates MutatingAdmissionPolicy=true --runtime-config admissionregistration.k8s.io/v1beta1=true \
    --service-account-key-file api.crt --service-account-signing-key-file api.key \
    --service-account-issuer https://kubernetes.default.svc
  within 120 kubectl get --raw /readyz
  touch api-ready
  start kube-scheduler "${common[@]}"
  start kube-controller-manager "${common[@]}" --root-ca-file ca.crt --flex-volume-plugin-dir /run/flex --kube-api-qps 100
}

join_cgroups control-plane
# The machine's root file system is read-only in here, except for DIR.
mount --no-mtab --bind "$DIR" "$DIR"
mount --no-mtab -t tmpfs -o mode=755 run /run
mount -o remount,bind,ro /
export TMPDIR=/run
cd "$DIR"

ip link set lo up
ip link add switch0 address 02:00:00:00:00:fe up type bridge
ip link add switch1 up type bridge
ip address add 10.200.0.254/24 dev switch0

for n in $(seq "$(cat nodes)"); do
  # Images are kept in memory. On a busy disk, unpacking and removing them takes longer than a test.
  mount --mkdir -t tmpfs -o mode=711 images "node-$n/var/lib/containerd"
  boot_node "$n"
done

mkdir /run/hosts
start dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --addn-hosts=/run/hosts
dns=$!

mkfifo power
boot_kubernetes

# The API server ends every watch after a while.
while true; do publish_services "$dns" || sleep 1; done &
while read -r name; do
  if [[ $name == kubernetes ]]; then boot_kubernetes; else boot_node "${name#node-}"; fi </dev/null
done <>power
