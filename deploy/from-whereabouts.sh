#!/usr/bin/env bash
# Moves a network from whereabouts to Quorate: reserves the addresses that running pods have, and deletes the reservations
# later. For a new move, use `quoratectl takeover`, during which pods can start: docs/operate/takeover.md.
#
#   from-whereabouts.sh keep NAMESPACE/NAME...    reserve addresses; name every NetworkAttachmentDefinition of the range
#   from-whereabouts.sh back                      delete these reservations, once no pod needs them
#
# `keep` reserves each address for the pod that has it. It writes two files to the current folder, `quorate-spaces` and
# `quorate-addresses`, which `back` needs. If it fails, fix the cause and run it again: existing reservations stay.
#
# Both commands list the pods that prevent them from finishing: for `keep`, pods of the network that are starting; for
# `back`, pods that still use addresses from whereabouts, including terminating ones.
#
# Needs kubectl, jq, quorate, and quoratectl with its QUORATE_* variables.
set -euo pipefail

NOTE="from whereabouts"

usage() { sed -n 's/^#   \(from-whereabouts\)/\1/p' "$0" >&2; exit 2; }
say() { printf '%s\n' "$*" >&2; }

# Prints the address space of each range in the definitions, as the plugin determines it.
spaces() {
  local network
  for network in "$@"; do
    kubectl -n "${network%/*}" get network-attachment-definitions.k8s.cni.cncf.io "${network#*/}" -o yaml |
      quorate validate -o json - | jq -r '.networks[].plan.addresses[].space'
  done
}

# A jq program that selects pods which may have addresses. Finished pods are left out, although their status still has
# addresses. For each pod: its NAMESPACE/NAME, whether it is terminating, the networks it asks for, and those it has.
PODS='
  def names($namespace): gsub("^\\s+|\\s+$"; "")
    | if startswith("[") then fromjson[] | "\(.namespace // $namespace)/\(.name)"
      else split(",")[] | gsub("\\s|@.*$"; "") | select(. != "") | if contains("/") then . else "\($namespace)/\(.)" end end;
  .items[] | select(.status.phase != "Succeeded" and .status.phase != "Failed")
  | .metadata.namespace as $namespace | (.metadata.annotations // {}) as $annotations
  | { name: "\($namespace)/\(.metadata.name)", ends: (.metadata.deletionTimestamp != null),
      asks: [($annotations["k8s.v1.cni.cncf.io/networks", "v1.multus-cni.io/default-network"] // "") | names($namespace)],
      has: (($annotations["k8s.v1.cni.cncf.io/network-status"] // "[]") | fromjson) }'

# Prints `ADDRESS POD` for each pod on one of the networks.
addresses() {
  kubectl get pods -A -o json | jq -r --arg networks "$*" "$PODS"'
    | ($networks | split(" ")) as $networks | .name as $pod
    | .has[] | select(.name | IN($networks[])) | .ips[]? | "\(.) \($pod)"' | sort -u
}

# Prints the pods that ask for one of the networks, and whose status does not show an address yet.
starting() {
  kubectl get pods -A -o json | jq -r --arg networks "$*" "$PODS"'
    | ($networks | split(" ")) as $networks | [.has[].name] as $has
    | select(any(.asks[]; IN($networks[]) and (IN($has[]) | not))) | .name'
}
refuse_while_starting() {
  local pods
  pods="$(starting "$@")"
  [ -n "$pods" ] || return 0
  say "These pods are starting, so their addresses from whereabouts are not known yet:"
  say "$pods"
  say "Wait until they are running, or delete them. Do not start new pods on the network. Then run this again."
  return 1
}

# Reserves every address in every space. A reservation outside of all ranges of a space has no effect there.
keep() {
  local space address pod
  while read -r space; do
    while read -r address pod; do
      [ -z "$address" ] || keep_one "$space" "$address" "$pod" </dev/null
    done <<<"$1"
  done <quorate-spaces
}
# Hides the warning that no pool contains the address: the first use of the network creates the pool.
keep_one() {
  local output
  output="$(quoratectl reservation create "$2" --space "$1" --identity "$3" --note "$NOTE" 2>&1)" ||
    { say "$output"; return 1; }
}

# Prints `ADDRESS POD STATE` for each reserved address that a pod still has from whereabouts. If Quorate has assigned the
# address to the same pod meanwhile, the reservation is no longer needed.
in_use() {
  local space given=""
  while read -r space; do
    given+="$(quoratectl -o json address list --space "$space" </dev/null |
      jq -r '.addresses[] | "\(.address | sub("/.*$"; "")) \(.pod.namespace)/\(.pod.name)"')"$'\n'
  done <quorate-spaces
  kubectl get pods -A -o json | jq -r --rawfile kept quorate-addresses --arg given "$given" "$PODS"'
    | ($kept | split("\n")) as $kept | ($given | split("\n")) as $given
    | .name as $pod | (if .ends then "terminating" else "running" end) as $state
    | .has[].ips[]? | "\(.) \($pod)" | select(IN($kept[]) and (IN($given[]) | not)) | "\(.) \($state)"' | sort -u
}

# Deletes only reservations that `keep` created and that no pod needs any more.
back() {
  local space address used
  used="$(in_use)"
  while read -r space; do
    quoratectl -o json reservation list --space "$space" </dev/null |
      jq -r --arg note "$NOTE" --rawfile kept quorate-addresses --arg used "$used" '
        ($kept | split("\n")) as $kept | [$used | split("\n")[] | split(" ")[0]] as $used | .reservations[]
        | select(.note == $note and .first == .last and ("\(.first) \(.identity)" | IN($kept[]))) | .first
        | select(IN($used[]) | not)' |
      while read -r address; do quoratectl reservation delete "$address" --space "$space" </dev/null; done
  done <quorate-spaces
  [ -n "$used" ] || return 0
  say "These addresses stay reserved, because pods still use them from whereabouts:"
  say "$used"
  say "Restart the running pods, and wait until 'kubectl get pods -A' no longer lists the terminating ones. 'kubectl rollout"
  say "status' does not wait for that. Then run this again."
  return 1
}

case "${1:-}" in
  keep)
    shift
    [ $# -gt 0 ] || usage
    for network in "$@"; do [[ "$network" == ?*/?* ]] || usage; done
    refuse_while_starting "$@"
    found="$(spaces "$@" | sort -u)"
    printf '%s\n' "$found" >quorate-spaces
    now="$(addresses "$@")"
    # Keep the addresses of earlier runs in the file, so that `back` deletes their reservations too.
    touch quorate-addresses
    printf '%s\n' "$now" | sed '/^$/d' | sort -u -o quorate-addresses - quorate-addresses
    keep "$now"
    refuse_while_starting "$@"
    later="$(addresses "$@")"
    later="$(comm -13 <(printf '%s\n' "$now") <(printf '%s\n' "$later"))"
    if [ -n "$later" ]; then
      say "These pods on the network have started meanwhile:"
      say "$later"
      say "Do not start new pods on the network, and run this again."
      exit 1
    fi
    echo "kept: $(sed '/^$/d' <<<"$now" | wc -l) addresses, in space $(paste -sd ' ' quorate-spaces)"
    ;;
  back) back ;;
  *) usage ;;
esac
