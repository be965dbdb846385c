# What the scenarios share. They run in the cluster's network and folder.
set -Eeuo pipefail
shopt -s inherit_errexit
. "$ROOT/testbed/e2e/kubernetes/cluster/wait.sh"

# Only steps and failures are printed. The output of commands goes to a log.
exec 3>&1 &>logs/scenario.log
trap 'echo "${BASH_SOURCE[0]##*/}:$LINENO failed: $BASH_COMMAND" >&2' ERR

step() {
  echo "== $*"
  printf '%5d s  %s\n' $((EPOCHSECONDS - STARTED)) "$*" >&3
}

cluster() { "$ROOT/testbed/e2e/kubernetes/cluster.sh" "$@"; }

k() { kubectl --namespace quorate "$@"; }

# field OBJECT PATH
field() { k get "$1" -o "jsonpath={$2}"; }

# ask FILTER ARGUMENT...: applies a jq filter to the answer of quoratectl.
ask() { quoratectl --timeout 30s --output json "${@:2}" | jq -r "$1"; }

# run_job NAME CRONJOB: runs a CronJob now, and waits for it.
run_job() {
  k create job "$1" --from "cronjob/$2"
  k wait --for condition=Complete --timeout 90s "job/$1" || { k logs "job/$1"; false; }
}

# chart install|upgrade [OPTION...]
chart() { helm "$1" quorate "$DIST"/quorate-*.tgz --namespace quorate --create-namespace "${@:2}"; }

# says TEXT COMMAND...: the command succeeds, and its output contains the text.
says() {
  local output
  output=$("${@:2}" 2>&1) || fail "Failed: ${*:2}"$'\n'"$output"
  [[ $output == *"$1"* ]] || fail "Expected '$1' from: ${*:2}"$'\n'"$output"
  echo "$output"
}

not() { ! "$@"; }

# has_changed TEXT COMMAND...: the command prints something else now.
has_changed() { local now && now=$("${@:2}") && [[ -n $now && $now != "$1" ]]; }

# lose_pods N...: deletes the pods of these replicas. kubectl's own wait can miss that a new pod has taken the name, and then never ends.
lose_pods() {
  local uids
  uids=$(k get pods "${@/#/quorate-}" --no-headers -o custom-columns=:metadata.uid)
  k delete pods "${@/#/quorate-}" --grace-period 1 --wait=false
  within 60 are_pods_gone "$uids"
}

# are_pods_gone UIDS: no pod has one of these uids, which stand on a line each.
are_pods_gone() { local all && all=$(field pods '.items[*].metadata.uid') && ! grep -F "$1" <<<"$all"; }

# refuses TEXT COMMAND...: the command fails, and its output contains the text.
refuses() { says "$1" not "${@:2}"; }

# manual PAGE TEXT [N]: runs the block of commands that contains this text, from a page of docs/operate. With N, on that node.
manual() {
  local commands place=()
  [[ -z ${3-} ]] || place=(cluster node . "$3")
  commands=$(awk -v RS='```' -v text="$2" 'sub(/^(ba)?sh\n/, "") && index($0, text) { print; exit }' "$ROOT/docs/operate/$1")
  [[ -n $commands ]] || fail "$1 has no commands with '$2'."
  # The images are imported here.
  "${place[@]}" bash -euxo pipefail -c "${commands//=registry.example/=}"
}

# manual_file PAGE NAME: writes the file that a page of docs/operate shows.
manual_file() {
  awk -v RS='```' -v mark="test: file $2 " 'is_next { sub(/^yaml\n/, ""); print; exit } { is_next = index($0, mark) }' \
    "$ROOT/docs/operate/$1" | sed 's|registry.example/||' >"$2"
}

# create_pod NAME N: creates a pod of the network blue on node N, even if that node is cordoned.
create_pod() {
  kubectl run "$1" --image busybox:local --overrides \
    '{"spec": {"runtimeClassName": "blue", "nodeName": "node-'"$2"'", "terminationGracePeriodSeconds": 1}}'
}

wait_for_pod() { kubectl wait --for condition=Ready --timeout 90s "pod/$1"; }

start_pod() { create_pod "$@" && wait_for_pod "$1"; }

address_of() { kubectl exec "$1" -- ip -4 -o address show dev eth1 | grep -oP 'inet \K10\.20\.0\.\d+'; }

# Quorate lists exactly these pods, each with the address on its interface, and no two have the same.
check_addresses() {
  local pod actual
  actual=$(for pod; do echo "$(address_of "$pod") $pod"; done | LC_ALL=C sort)
  prints '' uniq -d <(cut -d ' ' -f 1 <<<"$actual")
  prints "$actual" ask '[.addresses[] | "\(.address) \(.pod.name)"] | sort[]' address list
}

# plugin N VERB CONTAINER [NODE_FILE]: calls the plugin of node N once, without the retries of a kubelet. It asks for
# the pool or group in POOL, if that is set.
plugin() {
  local wanted='"range": "10.21.0.0/16"'
  [[ -z ${POOL-} ]] || wanted='"pools": ["'$POOL'"]'
  cluster node . "$1" env CNI_COMMAND="$2" CNI_CONTAINERID="$3" CNI_IFNAME=net1 CNI_NETNS="/run/netns/$3" CNI_PATH=/opt/cni/bin \
    /opt/cni/bin/quorate <<<'{"cniVersion": "1.0.0", "name": "green", "ipam": {"type": "quorate", '"$wanted"',
      "nodeFile": "'"${4-/etc/cni/net.d/quorate.d/node.json}"'"}}'
}

# object KIND NAME SPEC
object() { kubectl apply -f - <<<"{apiVersion: ipam.quorate.io/v1, kind: $1, metadata: {name: $2}, spec: $3}"; }

# nodes_use shared|enrolled: all three nodes call with a certificate of that kind.
nodes_use() { prints "$1 $1 $1" ask '[.nodes[].certificate] | join(" ")' node list; }

has_no_shared_certificate() { prints '' field secret/quorate-node-tls '.data.tls\.key'; }

wait_for_rollout() {
  k rollout status --timeout 180s statefulset/quorate
  k rollout status --timeout 180s daemonset/quorate-agent
}

wait_for_replicas() {
  within 120 k wait --for condition=Ready --timeout 0 pod/quorate-{0,1,2}
  within 60 prints 'voter true,voter true,voter true' ask '[.members[] | "\(.role) \(.answers)"] | join(",")' member list
}

# What must outlast an upgrade: the ids of cluster and members, the volumes, and the authority.
fingerprint() {
  ask '.clusterId // error' cluster status
  ask '.members[].idText' member list
  field pvc '..volumeName'
  field secret/quorate-server-tls '.data.ca\.crt' | sha256sum
}
