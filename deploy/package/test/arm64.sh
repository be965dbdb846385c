# shellcheck shell=bash
# Uses the arm64 plugin and agent with one replica, over TLS. test-arm64.sh runs this in new namespaces, with two
# arguments: the folder of this machine's binaries, and that of the arm64 ones.
. deploy/package/test/common.sh
trap '[ $? -eq 0 ] || tail -n 15 "$WORK"/*.log >&2' EXIT

NATIVE="$1"
ARM64="$2"
QEMU="$(command -v qemu-aarch64)"
ENDPOINT=quorate-0=127.0.0.1:7600
cd "$WORK" || exit

# Prints the flags for a certificate.
tls() { printf -- "--tls-%s=%s/quorate-certs/%s\n" ca "$WORK" ca.crt cert "$WORK" "$1.crt" key "$WORK" "$1.key"; }
mapfile -t REPLICA_TLS < <(tls quorate-0)
mapfile -t ADMIN_TLS < <(tls admin)
mapfile -t NODE_TLS < <(tls node)

# An agent with its defaults would call this machine's container runtime, and replace its plugin: see testbed/src/agent.rs.
AGENT=(env -i QUORATE_AGENT_RUNTIME_SOCKETS="$WORK/no-runtime.sock" QUORATE_AGENT_CNI_CACHE_DIRS="$WORK/results"
  QUORATE_AGENT_CNI_BIN_DIR="$WORK/bin" QUORATE_AGENT_NODE_FILE="$WORK/node.json" QUORATE_AGENT_STATE_DIR="$WORK/state"
  QUORATE_AGENT_MACHINE_ID_FILE="$WORK/machine-id" "$QEMU" "$ARM64/quorate-agent")

ctl() { env -i "$NATIVE/quoratectl" --endpoints "$ENDPOINT" "${ADMIN_TLS[@]}" --timeout 30s "$@"; }
addresses() { ctl address list -o json | jq -r '[.. | .address? | strings] | sort | join(" ")'; }
has_addresses() { [ "$(addresses)" = "$1" ]; }

start_replica() {
  env -i "$NATIVE/quorate-server" --name quorate-0 --data-dir data --listen "${ENDPOINT#*=}" --http-listen 127.0.0.1:7601 \
    --peer "$ENDPOINT" "${REPLICA_TLS[@]}" >>replica.log 2>&1 &
  replica=$!
}

# agent_answers PATH PATTERN
agent_answers() (
  exec 3<>/dev/tcp/127.0.0.1/7602 && printf 'GET %s HTTP/1.0\r\n\r\n' "$1" >&3 && grep "$2" <&3 >/dev/null
)

# Calls the plugin that the agent installed, and prints the addresses that it returns: cni VERB CONTAINER
cni() {
  jq -n --arg file "$WORK/node.json" '{cniVersion: "1.0.0", name: "blue", ipam: {
      type: "quorate", nodeFile: $file, ipRanges: [{range: "10.20.0.0/24"}, {range: "fd00:20::/64"}]}}' |
    env -i CNI_COMMAND="$1" CNI_CONTAINERID="$2" CNI_IFNAME=net1 CNI_NETNS="$WORK/netns/$2" CNI_PATH="$WORK/bin" bin/quorate |
    jq -r 'if .code then halt_error else [.ips[].address] | join(" ") end'
}

has_version quorate "$QEMU" "$ARM64/quorate"
has_version quorate-agent "${AGENT[@]}"

say "  starting a replica and the agent"
ip link set lo up
quietly env -i "$NATIVE/quoratectl" certs init
start_replica
eventually ctl cluster init --fresh
mkdir results bin
openssl rand -hex 16 >machine-id
# The agent runs the plugin before it installs it. With this script, the kernel needs no handler for arm64 programs.
printf '#!/bin/sh\nexec "%s" "%s" "$@"\n' "$QEMU" "$ARM64/quorate" >plugin
chmod +x plugin
"${AGENT[@]}" run --cluster test --node-name arm --endpoint "$ENDPOINT" "${NODE_TLS[@]}" --plugin "$WORK/plugin" \
  --deliver-interval 1s >agent.log 2>&1 &
agent=$!
eventually agent_answers /readyz '^HTTP.* 200'
agent_answers /metrics '^quorate_'
quietly "${AGENT[@]}" status

say "  ADD and DEL"
expect "first ADD" "10.20.0.1/24 fd00:20::1/64" cni ADD web
expect "second ADD" "10.20.0.2/24 fd00:20::2/64" cni ADD db
cni DEL web
expect "addresses after a DEL" "10.20.0.2 fd00:20::2" addresses

say "  the agent delivers a DEL that the replica has missed"
kill "$replica"
wait "$replica"
cni DEL db 2>plugin.log
start_replica
eventually has_addresses ''

say "  the agent stops on a signal"
kill "$agent"
wait "$agent"
