# The first process of node N, in new namespaces. Starts containerd, kubelet and kube-proxy.
set -euo pipefail
DIR=$1 N=$2 NAME=node-$2
PARTS=$(dirname "$0")
. "$PARTS/wait.sh"
. "$PARTS/cgroups.sh"
(($$ == 1)) || fail "This script changes mounts and interfaces. Start it with cluster.sh."

if [[ ${3-} != joined ]]; then
  join_cgroups "$NAME"
  exec unshare --cgroup bash "$0" "$DIR" "$N" joined
fi

start() { "$@" &>>"$DIR/logs/$NAME-$1.log" & }

install_system() {
  mkdir -p etc/cni/{net.d,blue.d} etc/manifests opt/cni/bin var/log
  [[ -d var/volumes ]] || mkdir -p var/volumes/{1..8}
  ln -sfn /run var/run
  cp -a /etc/{alternatives,passwd,group,ld.so.cache} "$PARTS"/{containerd.toml,kubelet.yaml} "$DIR/ca.crt" etc/
  cp /usr/lib/cni/{loopback,ptp,host-local,macvlan} opt/cni/bin/
  echo "127.0.0.1 localhost $NAME" >etc/hosts
  echo "nameserver 10.200.0.254" >etc/resolv.conf
  # Node 3 has no machine id, like the nodes of k3d.
  ((N == 3)) || openssl rand -hex 16 >etc/machine-id
}

mount_disk() {
  local folder
  for folder in etc opt var; do mount --rbind "$folder" "/$folder"; done
  mount -t tmpfs -o mode=755 run /run
  mount -t tmpfs shm /dev/shm
}

# Only the network's settings belong to the node. The kubelet insists on some others, and reads them from plain files.
# The boot id stays that of the machine: containers mount their own /proc, and would not see a made-up one.
protect_sysctls() {
  local setting file
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
  for setting in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1} \
    kernel/keys/{root_maxkeys=1000000,root_maxbytes=25000000}; do
    file=$(mktemp)
    chmod 444 "$file"
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
  done
}

make_networks() {
  local link other
  for link in lo eth0 eth1; do within 30 ip link set "$link" up; done
  ip address add "10.200.0.$N/24" dev eth0
  ip route add 10.96.0.0/16 dev eth0
  for other in 1 2 3; do ((other == N)) || ip route add "10.244.$other.0/24" via "10.200.0.$other"; done
  echo 1 >/proc/sys/net/ipv4/ip_forward
  tee /etc/cni/blue.d/0-pods.conf >/etc/cni/net.d/0-pods.conf <<EOF
{ "cniVersion": "1.0.0", "name": "pods", "type": "ptp",
  "ipam": { "type": "host-local", "subnet": "10.244.$N.0/24", "routes": [{ "dst": "0.0.0.0/0" }] } }
EOF
  cat >/etc/cni/blue.d/1-blue.conf <<EOF
{ "cniVersion": "1.0.0", "name": "blue", "type": "macvlan", "master": "eth1",
  "ipam": { "type": "quorate", "range": "10.20.0.0/24" } }
EOF
}

cd "$DIR/$NAME"
hostname "$NAME"
[[ -d etc ]] || install_system
mount_disk
mount_sys
protect_sysctls
make_networks
# As under an init system. These mounts have no peers outside the node.
mount --make-rshared /

start containerd --config /etc/containerd.toml
# A kubelet that starts before the API server backs off for seconds.
within 120 test -e "$DIR/api-ready" -a -e /run/containerd/containerd.sock
# If a scenario kills it, it comes back only if the scenario has made this file.
until kubelet --config /etc/kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "10.200.0.$N"; do
  rm /run/restart-kubelet || break
done &>>"$DIR/logs/$NAME-kubelet.log" &
# The size of the connection table belongs to the machine: 0 leaves it as it is.
start kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr 10.244.0.0/16 --conntrack-max-per-core 0 --oom-score-adj 0
wait
