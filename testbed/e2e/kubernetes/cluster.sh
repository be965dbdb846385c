#!/usr/bin/env bash
# A Kubernetes cluster of three nodes on this machine, made of the programs on PATH. Needs root.
#
#   cluster.sh up DIR [NODES]          Start it, with 1 to 3 nodes. DIR must be new or empty, and gets all disks and logs.
#   cluster.sh run DIR COMMAND...      Run a command in its network, with KUBECONFIG set.
#   cluster.sh node DIR N COMMAND...   Run a command on node 1, 2 or 3.
#   cluster.sh import DIR ARCHIVE...   Import images on every node.
#   cluster.sh link DIR OTHER_DIR      Put eth1 of the nodes of both clusters on one VLAN.
#   cluster.sh stop DIR PROGRAM        End kube-apiserver or dnsmasq for good.
#   cluster.sh signal DIR NAME SIGNAL  Send a signal to such a program. KILL for node-N ends that node.
#   cluster.sh boot DIR NAME           Start node-N again with its disk, or `kubernetes`: the control plane's programs.
#   cluster.sh down DIR                Remove its processes, mounts and control groups. DIR stays.
#
# It has no link to the machine's network. Every node has the image busybox:local. A pod with
# `runtimeClassName: blue` gets a second interface, eth1, with an address of 10.20.0.0/24 from Quorate.
set -euo pipefail

PARTS=$(dirname "$(realpath "$0")")/cluster
. "$PARTS/wait.sh"
. "$PARTS/cgroups.sh"
. "$PARTS/image.sh"
. "$PARTS/files.sh"

usage() {
  sed -n '2,/^set /s/^# \?//p' "$0" >&2
  exit 2
}

# Prints the id of the cluster's first process. Fails if it is gone, also if another process has its id now.
first_process() {
  local parent
  parent=$(cat "$DIR/pid" 2>/dev/null) && grep -qszxF "$DIR" "/proc/$parent/cmdline" && pgrep -P "$parent"
}

enter() {
  local pid
  pid=$(first_process) || fail "No cluster runs in $DIR."
  nsenter --target "$pid" "$@"
}

run() { KUBECONFIG=$DIR/kubeconfig KUBECACHEDIR=$DIR/cache enter --net -- "$@"; }

node() { enter --mount --pid -- nsenter --all --target "$(cat "$DIR/node-$1/pid")" -- "${@:2}"; }

numbers() { seq "$(cat "$DIR/nodes")"; }

link() {
  local other
  other=$(DIR=$(realpath "$1") first_process) || fail "No cluster runs in $1."
  run ip link add trunk master switch1 up type veth peer name trunk netns "$other"
  nsenter --target "$other" --net ip link set trunk master switch1 up
}

# The file has the id that the process has inside the cluster.
signal() { enter --mount --pid -- kill "-$2" "$(cat "$DIR/$1.pid" 2>/dev/null || cat "$DIR/$1/pid")"; }

stop() { signal "$1" KILL; }

boot() { echo "$1" >"$DIR/power"; }

import() {
  local archive n imports=()
  for archive; do
    for n in $(numbers); do
      node "$n" ctr --namespace k8s.io images import - <"$archive" >/dev/null &
      imports+=($!)
    done
  done
  for n in "${imports[@]}"; do wait "$n"; done
}

nodes_take_pods() {
  numbers | sed 's|^|node/node-|' | run xargs kubectl wait --for=condition=Ready --timeout=0 &&
    prints '' run kubectl get nodes -o 'jsonpath={..taints}' &&
    run kubectl get serviceaccount/default configmap/kube-root-ca.crt
}

up() {
  local program n
  [[ ${1:-3} == [123] ]] || usage
  ((EUID == 0)) || fail "The cluster needs root."
  for program in etcd kube-{apiserver,controller-manager,scheduler,proxy} kubelet kubectl containerd ctr runc \
    /usr/lib/cni/ptp busybox dnsmasq ip iptables jq openssl pgrep; do
    command -v "$program" >/dev/null || fail "$program is not installed. Run scripts/setup.sh e2e."
  done
  mkdir -p "$DIR"
  [[ -z $(ls -A "$DIR") ]] || fail "$DIR is not empty. Remove it, or name another folder."
  chmod 700 "$DIR"
  mkdir "$DIR/logs"
  echo "${1:-3}" >"$DIR/nodes"
  trap 'down; tail -n 8 "$DIR"/logs/* >&2' EXIT
  write_credentials 2>"$DIR/logs/credentials.log"
  write_busybox_image
  create_cgroups
  setsid env -i PATH="$PATH" unshare --net --mount-proc --pid --kill-child \
    bash "$PARTS/control-plane.sh" "$DIR" </dev/null &>"$DIR/logs/control-plane.log" &
  echo $! >"$DIR/pid"
  for n in $(numbers); do within 60 node "$n" ctr version; done
  import "$DIR/busybox.tar"
  within 120 run kubectl get --raw /readyz
  print_objects | run kubectl create --validate=false -f - >/dev/null
  within 120 nodes_take_pods
  trap - EXIT
}

down() {
  local pid
  # The kernel ends all processes of a pid namespace with the first one. Their mounts and interfaces go with them.
  if pid=$(first_process); then
    kill -KILL "$pid"
    within 60 test ! -e "/proc/$pid"
  fi
  within 30 remove_cgroups
}

(($# >= 2)) || usage
DIR=$(realpath -m "$2")
case $1 in
  up | down | run | node | import | link | signal | stop | boot) "$1" "${@:3}" ;;
  *) usage ;;
esac
