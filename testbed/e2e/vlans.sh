#!/usr/bin/env bash
# Probes under the main plugins `ipvlan` and `vlan`. Not every kernel has these, so the test runs in User-mode Linux, which
# sees this machine's files and has no network. QUORATE_BIN_DIR names the binaries. Needs root.
set -euo pipefail

if [ "$$" != 1 ]; then
  log="$(mktemp)"
  trap 'rm -f "$log"' EXIT
  # The kernel passes the variables of its command line to the first process.
  TMPDIR=/dev/shm timeout 300 setsid --wait linux.uml mem=1G rootfstype=hostfs rootflags=/ ro quiet con=null con0=null,fd:1 \
    init="$(realpath "$0")" BIN="$(realpath "${QUORATE_BIN_DIR:?}")" </dev/null >"$log" 2>&1 || true
  if grep -q '^passed' "$log"; then grep '^ok' "$log"; else cat "$log" >&2; exit 1; fi
  exit
fi

export PATH=/usr/sbin:/usr/bin:/sbin:/bin
trap 'echo o >/proc/sysrq-trigger; halt -f -p' EXIT
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t tmpfs run /run
mkdir -p /run/work /run/modules/lib/modules
cd /run/work
ln -s "/usr/lib/uml/modules/$(uname -r)" /run/modules/lib/modules/
for module in ipv6 veth ipvlan 8021q; do modprobe -d /run/modules "$module"; done
ip link set lo up

fail() { echo "FAILED: $*"; exit 1; }
ctl() { "$BIN/quoratectl" --insecure --endpoints quorate-0=127.0.0.1:7600 "$@"; }
eventually() {
  for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 0.1; done
  fail "$*"
}

"$BIN/quorate-server" --insecure --name quorate-0 --data-dir data --listen 127.0.0.1:7600 --http-listen 127.0.0.1:7601 \
  --peer quorate-0=127.0.0.1:7600 --min-free-mib 1 >replica.log 2>&1 &
eventually ctl cluster init --fresh
cat >node.json <<JSON
{"cluster": "local", "node": "node-1", "machineId": "$(cat /etc/machine-id 2>/dev/null)", "insecure": true,
 "endpoints": [{"name": "quorate-0", "address": "127.0.0.1:7600"}], "stateDir": "$PWD/state"}
JSON

ip netns add device
ip link add uplink type veth peer name lan netns device address 02:00:00:00:84:01
ip link set uplink up
ip -n device link set lan up
ip -n device link add link lan name tagged type vlan id 7
ip -n device link set tagged up

# cni VERB CONTAINER PLUGIN NETWORK: the pod's networks are 10.84.NETWORK.0/24 and fd84:NETWORK::/64.
cni() {
  CNI_COMMAND="$1" CNI_CONTAINERID="$2" CNI_NETNS="/run/netns/$2" CNI_IFNAME=net1 CNI_PATH="$BIN" "/usr/lib/cni/$3" <<JSON
{"cniVersion": "1.0.0", "name": "$3", "type": "$3", "master": "uplink", "vlanId": 7,
 "ipam": {"type": "quorate", "nodeFile": "$PWD/node.json",
          "ipRanges": [{"range": "10.84.$4.0/24"}, {"range": "fd84:$4::/64"}]}}
JSON
}

# add CONTAINER PLUGIN NETWORK TEXT...: the answer to the ADD must contain each text. After an error, the pod is removed.
add() {
  local printed text
  ip netns add "$1"
  printed="$(cni ADD "$1" "$2" "$3" 2>/dev/null)" || cni DEL "$1" "$2" "$3" 2>/dev/null
  for text in "${@:4}"; do grep -qF "$text" <<<"$printed" || fail "$2: no \"$text\" in $printed"; done
}

for case in "ipvlan 1 lan" "vlan 2 tagged"; do
  read -r plugin network interface <<<"$case"
  ip -n device address add "10.84.$network.1/24" dev "$interface"
  ip -n device address add "fd84:$network::1/64" dev "$interface" nodad
  add "$plugin-a" "$plugin" "$network" "10.84.$network.2/24" "fd84:$network::2/64"
  ip netns exec "$plugin-a" ping -n -c 1 -w 5 "10.84.$network.1" >/dev/null || fail "$plugin: the pod does not reach the device"
  echo "ok   $plugin: a device answers in both families, and the pod gets other addresses"
done

# The node, and another pod on it, have the MAC address of the pod that asks.
ip address add 10.84.1.3/24 dev uplink
ip -n ipvlan-a address add 10.84.1.4/24 dev net1
add ipvlan-b ipvlan 1 10.84.1.5/24
echo "ok   ipvlan: the node and a pod on the same master answer"
echo passed
