#!/usr/bin/env bash
# `make run`: a short demo on this machine. It starts three replicas on loopback, connects containers (network namespaces)
# with the standard `bridge` plugin and addresses from Quorate, and meanwhile kills the leader and deletes all disks. At the
# end it removes everything, also after an error or Ctrl-C.
#
#   KEEP=1                leave the cluster running, and print how to use and stop it
#   PROFILE=release       build optimized binaries. The default, debug, builds three times as fast
#   QUORATE_BIN_DIR=DIR   use existing binaries instead of building them
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/env.sh
. scripts/env.sh

KEEP="${KEEP:-}"
PROFILE="${PROFILE:-debug}"
PLUGINS=/usr/lib/cni
RANGE=10.88.0.0/24
# Contains the process id, so that two runs can work at the same time. Interface names have at most 15 characters.
BRIDGE="quorate$$"
PODS=(web-0 web-1 web-2 web-3)
netns_of() { printf 'quorate-%s-%s' "$$" "$1"; }

if [ -t 1 ]; then bold=$'\e[1m' dim=$'\e[2m' plain=$'\e[0m'; else bold='' dim='' plain=''; fi
number=0
step() { number=$((number + 1)); printf '\n%s%d. %s%s\n' "$bold" "$number" "$*" "$plain"; }
show() { sed "s/^/   /"; }
note() { printf '   %s%s%s\n' "$dim" "$*" "$plain"; }
die() { printf '\nrun: %s\n' "$*" >&2; exit 1; }

folder="$(mktemp -d "${TMPDIR:-/tmp}/quorate-run.XXXXXX")"
pids=()
cleanup() {
  local status=$? name pid
  trap - EXIT INT TERM
  set +e
  for name in "${PODS[@]}"; do ip netns delete "$(netns_of "$name")" 2>/dev/null; done
  ip link delete "$BRIDGE" 2>/dev/null
  if [ -n "$KEEP" ] && [ "$status" -eq 0 ]; then exit 0; fi
  for pid in "${pids[@]}"; do kill -TERM "$pid" 2>/dev/null; done
  for pid in "${pids[@]}"; do
    # Replicas need a moment to stop. Kill those that take more than 5 seconds.
    for _ in $(seq 50); do kill -0 "$pid" 2>/dev/null || break; sleep 0.1; done
    kill -KILL "$pid" 2>/dev/null
  done
  if [ "$status" -ne 0 ]; then tail -n 5 "$folder"/quorate-*.log 2>/dev/null >&2; fi
  rm -rf "$folder"
  exit "$status"
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# --- Building -----------------------------------------------------------------------------------

if [ -n "${QUORATE_BIN_DIR:-}" ]; then
  step "Use the existing binaries of replica, CNI plugin, agent and admin CLI"
  bin="$QUORATE_BIN_DIR"
else
  step "Build replica, CNI plugin, agent and admin CLI (takes some minutes the first time)"
  release=()
  [ "$PROFILE" != release ] || release=(--release)
  # With `--workspace`, dependencies get the features that they have in `make test`, which then reuses them.
  cargo build --locked "${release[@]}" --workspace --bin quorate-server --bin quorate --bin quorate-agent --bin quoratectl
  bin="${CARGO_TARGET_DIR:-target}/$PROFILE"
fi
bin="$(cd "$bin" && pwd)"
note "in $bin"

# --- The cluster --------------------------------------------------------------------------------

port_is_free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
base=
for candidate in $(seq 7400 100 9900); do
  taken=
  for offset in 0 1 2 10 11 12; do port_is_free $((candidate + offset)) || taken=1; done
  [ -n "$taken" ] || { base=$candidate; break; }
done
[ -n "$base" ] || die "no free ports between 7400 and 9912"

peers=() endpoints=
for i in 0 1 2; do
  peers+=(--peer "quorate-$i=127.0.0.1:$((base + i))")
  endpoints="${endpoints:+$endpoints,}quorate-$i=127.0.0.1:$((base + i))"
done
ctl() { "$bin/quoratectl" --insecure --endpoints "$endpoints" "$@"; }

start() {
  setsid "$bin/quorate-server" --insecure --name "quorate-$1" --data-dir "$folder/quorate-$1" \
    --listen "127.0.0.1:$((base + $1))" --http-listen "127.0.0.1:$((base + 10 + $1))" \
    "${peers[@]}" </dev/null >>"$folder/quorate-$1.log" 2>&1 &
  pids[$1]=$!
  # Otherwise bash prints a message when the leader is killed below.
  disown "${pids[$1]}"
}

# Succeeds if a replica answers, even if the cluster is not initialized yet (`cluster status` then exits with 1).
answers() {
  local status=0
  "$bin/quoratectl" --insecure --endpoints "quorate-$1=127.0.0.1:$((base + $1))" cluster status 2>&1 || status=$?
  [ "$status" -le 1 ]
}

gone() { ! kill -0 "$1" 2>/dev/null; }

# Repeats a command until it succeeds, for at most 20 seconds.
eventually() {
  local end=$((SECONDS + 20)) last
  until last="$("$@" 2>&1)"; do
    [ "$SECONDS" -lt "$end" ] || die "no success within 20 s: $*: $last"
    sleep 0.05
  done
}

step "Start three replicas on loopback, with their data in $folder"
for i in 0 1 2; do start "$i"; done
for i in 0 1 2; do eventually answers "$i"; done
note "ports $base to $((base + 2)), metrics on $((base + 10)) to $((base + 12)), processes ${pids[*]}"

step "Initialize the cluster. This must be done explicitly, so that replicas with lost disks never form a new cluster"
note "quoratectl cluster init --fresh"
ctl cluster init --fresh 2>&1 | show

# --- Containers ---------------------------------------------------------------------------------

# The agent writes the node file, and reports the node's addresses. It gets no path of this machine's own node.
echo 0123456789abcdef0123456789abcdef >"$folder/machine-id-file"
agent=(run --insecure --cluster local --node-name node-1 --endpoint "$endpoints" --http-listen 127.0.0.1:0 --no-reconcile
  --deliver-interval 1s --plugin "$bin/quorate" --node-file "$folder/node.json" --state-dir "$folder/node-1")
for flag in cni-bin-dir cni-cache-dir machine-id-file hardware-id-file runtime-socket kubelet-socket; do
  agent+=("--$flag" "$folder/$flag")
done
mkdir "$folder/cni-cache-dir"
setsid "$bin/quorate-agent" "${agent[@]}" </dev/null >>"$folder/quorate-agent.log" 2>&1 &
pids+=($!)
eventually grep -qE '"incarnation": *"[^"]' "$folder/node.json"

cat >"$folder/network.json" <<JSON
{"cniVersion": "1.0.0", "name": "demo", "type": "bridge", "bridge": "$BRIDGE",
 "ipam": {"type": "quorate", "range": "$RANGE", "nodeFile": "$folder/node.json"}}
JSON

# Network namespaces and bridges need root, and not every container allows them. Without them, call our plugin directly.
networks=
if [ "$(id -u)" -eq 0 ] && [ -x "$PLUGINS/bridge" ] && ip netns add "$(netns_of probe)" 2>/dev/null; then
  if ip -netns "$(netns_of probe)" link set lo up 2>/dev/null && ip link add "$BRIDGE" type bridge 2>/dev/null; then
    networks=1
    ip link delete "$BRIDGE"
  fi
  ip netns delete "$(netns_of probe)"
fi

# Makes a CNI call: cni VERB POD
cni() {
  local plugin="$PLUGINS/bridge" netns
  netns="$(netns_of "$2")"
  [ -n "$networks" ] || plugin="$bin/quorate"
  CNI_COMMAND="$1" CNI_CONTAINERID="$2" CNI_IFNAME=eth0 CNI_NETNS="/run/netns/$netns" \
    CNI_ARGS="IgnoreUnknown=1;K8S_POD_NAMESPACE=demo;K8S_POD_NAME=$2" \
    CNI_PATH="$PLUGINS:$bin" "$plugin" <"$folder/network.json"
}
add() {
  local netns result
  netns="$(netns_of "$1")"
  [ -z "$networks" ] || ip netns add "$netns"
  result="$(cni ADD "$1")" || die "ADD for $1 failed: $result"
  if [ -n "$networks" ]; then
    ip -netns "$netns" link set lo up
    printf '%s: ' "$1"; ip -netns "$netns" -brief -4 address show eth0
  else
    printf '%s: %s\n' "$1" "$(tr -d '\n\t ' <<<"$result")"
  fi | show
}
delete() {
  local result
  result="$(cni DEL "$1")" || die "DEL for $1 failed: $result"
  [ -z "$networks" ] || ip netns delete "$(netns_of "$1")"
}
address_of() { ip -netns "$(netns_of "$1")" -brief -4 address show eth0 | awk '{ sub("/.*", "", $3); print $3 }'; }

if [ -n "$networks" ]; then
  step "Add two containers. The standard bridge plugin connects them, and gets their addresses from our plugin"
else
  step "Add two containers, with our plugin only, because this system does not allow network namespaces or bridges"
fi
add "${PODS[0]}"
add "${PODS[1]}"

if [ -n "$networks" ]; then
  step "They reach each other"
  ip netns exec "$(netns_of "${PODS[0]}")" ping -n -c 2 -i 0.2 -W 2 "$(address_of "${PODS[1]}")" | show
fi

# --- Failure ------------------------------------------------------------------------------------

leader_of() { ctl cluster status -o json | grep -oE '"leader": *"quorate-[0-9]"' | grep -oE '[0-9]' | head -n 1; }
leader="$(leader_of)"
[ -n "$leader" ] || die "no leader in: $(ctl cluster status -o json)"
step "Kill the leader, quorate-$leader, and add a third container at once"
kill -KILL "${pids[$leader]}"
eventually gone "${pids[$leader]}"
before="${EPOCHREALTIME/[.,]/}"
add "${PODS[2]}"
after="${EPOCHREALTIME/[.,]/}"
note "took $(((after - before) / 1000)) ms, including the election of a new leader"

step "Show the state of the cluster"
table() { note "quoratectl $*"; ctl "$@" 2>&1 | show; }
table cluster status
table pool list
table address list

step "Restart the killed replica. It continues with its data and catches up"
start "$leader"
eventually answers "$leader"
table cluster status

step "Delete the disks of all three replicas, and recover. In Kubernetes, the controller does that by itself"
mkdir "$folder/backups"
ctl backup rotate "$folder/backups" --settings >/dev/null
for i in 0 1 2; do kill -KILL "${pids[$i]}"; done
for i in 0 1 2; do eventually gone "${pids[$i]}" && rm -r "$folder/quorate-$i"; done
for i in 0 1 2; do start "$i"; done
for i in 0 1 2; do eventually answers "$i"; done
echo local/node-1 >"$folder/nodes"
(cd "$folder" && table recover --backups backups --nodes nodes --yes)

step "The node has reported its containers, so a fourth one gets another address"
incarnation="$(ctl cluster status -o json | grep -m 1 '"incarnation"' | cut -d '"' -f 4)"
eventually grep -qF "$incarnation" "$folder/node.json"
add "${PODS[3]}"
table address list
[ "$(ctl address list -o name | sort -u | wc -l)" -eq 4 ] || die "the four containers do not have four addresses"

step "Delete all four containers"
for name in "${PODS[@]}"; do delete "$name"; done
table address list
left="$(ctl address list -o json | grep -cF '"address"' || true)"
[ "$left" -eq 0 ] || die "$left addresses are still assigned"
note "no addresses are left"

if [ -n "$KEEP" ]; then
  step "The cluster keeps running"
  cat >"$folder/stop" <<SH
# Finds the agent and all replicas with this folder on their command line, including those that were started by hand.
ours() {
  for file in /proc/[0-9]*/cmdline; do
    case "\$({ tr '\\0' ' ' <"\$file"; } 2>/dev/null)" in
      *quorate-server*"$folder"* | *quorate-agent*"$folder"*) basename "\${file%/cmdline}" ;;
    esac
  done
}
for pid in \$(ours); do kill "\$pid"; done
while [ -n "\$(ours)" ]; do sleep 0.1; done
rm -r "$folder"
SH
  cat <<TEXT | show
use it:       $bin/quoratectl --insecure --endpoints $endpoints cluster status
metrics:      http://127.0.0.1:$((base + 10))/metrics
the plugin:   CNI_COMMAND=ADD CNI_CONTAINERID=c1 CNI_IFNAME=eth0 CNI_NETNS=/run/netns/c1 CNI_PATH=$PLUGINS $bin/quorate <$folder/network.json
logs, data:   $folder
stop it:      sh $folder/stop
TEXT
else
  step "Stop"
  note "removing replicas, agent, bridge, namespaces and $folder"
fi
