# shellcheck shell=bash
# What the scenarios of healing share: settings of each kind, pods that come and go, and the checks after a loss.
# shellcheck source=testbed/e2e/kubernetes/steps.sh
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

SERVERS=(--selector app.kubernetes.io/component=server)
losses=0

create_settings() {
  quoratectl pool create rails --cidr 10.50.0.0/16 --per-node 24
  POOL=rails plugin 1 ADD rail
  POOL=rails plugin 1 DEL rail
  quoratectl certs revoke admin/mallory
  # Quorate knows the pods of a StatefulSet by their names.
  start_pod db-0 1
  address_of db-0 >address-of-db
  kubectl delete pod db-0 --timeout 60s
}

print_settings() {
  local list
  for list in 'pool list' 'pool subnets' 'certs revoked'; do
    # The replicas revoke the shared certificate at a time of their own.
    # shellcheck disable=SC2086
    quoratectl --timeout 30s $list -o name | sed '/^node\/\*$/d'
  done
  ask '.reservations[] | select(.note == "printer") | .first' reservation list
}

# Prints the network namespace and the address of the real interface of each pod.
interfaces() {
  local n
  for n in $(seq "$(<nodes)"); do
    # A node can be off. If a namespace ends meanwhile, `ip -all netns exec` would show the remaining ones twice.
    cluster node . "$n" find /run/netns -type f -printf '\n%f ' -exec nsenter --net={} ip -4 -o address show dev eth1 ';' 2>/dev/null || true
  done | awk '$4 == "inet" { print $1, $5 }'
}

duplicates() { interfaces | sort -k 2 | uniq -D -f 1; }

# Starts and ends pods on node 1, and looks for duplicates after each start, until the file `stop` exists.
churn() {
  local n
  for ((n = 0; ; n++)); do
    [[ ! -e stop ]] || return 0
    create_pod "churn$n" 1
    kubectl wait --for condition=Ready --timeout 15s "pod/churn$n" || true
    duplicates >>found
    ((n < 2)) || kubectl delete pod "churn$((n - 2))" --timeout 60s
  done
}

start_churn() {
  churn &>logs/churn.log 3>&- &
  churning=$!
  trap 'touch stop' EXIT
}

# end_churn POD...: at the end, Quorate must have exactly these pods.
end_churn() {
  touch stop
  wait "$churning"
  prints '' cat found
  kubectl get pods -o name | grep /churn | xargs kubectl delete --timeout 90s
  within 60 check_addresses "$@"
}

# heals COMMAND...: after the loss that this command causes, a new pod has an address within 90 s, and the settings are as before.
heals() {
  local before cluster began
  losses=$((losses + 1))
  quoratectl --timeout 30s reservation create "10.20.0.$((240 + losses))" --note printer
  # This is the age that the kept settings may have.
  sleep 10
  before=$(print_settings)
  cluster=$(ask .clusterId cluster status)
  "$@"
  began=$SECONDS
  start_pod db-0 1
  step "a new pod has its address after $((SECONDS - began)) s"
  # Its events have the errors of the plugin.
  not grep quoratectl <(kubectl events --for pod/db-0)
  prints "$(<address-of-db)" address_of db-0
  # The check of a hook may have its pool just now.
  within 30 prints "$before" print_settings
  has_changed "$cluster" ask .clusterId cluster status
  interfaces | grep "^cni-.* $(<address-of-db)/"
  prints '' duplicates
  kubectl delete pod db-0 --timeout 60s
}

# lose_volumes N...: deletes the pods of these replicas with their volumes.
lose_volumes() {
  k delete pvc "${@/#/data-quorate-}" --wait=false
  lose_pods "$@"
}

stop_replicas() {
  k scale statefulset quorate --replicas 0
  k delete pods "${SERVERS[@]}" --grace-period 1 --timeout 90s
}

# Takes node N off both switches. Its pods run on.
cut_off() { for i in 0 1; do ip link set "node$1-$i" down; done; }

reconnect() { for i in 0 1; do ip link set "node$1-$i" up; done; }

# create_stateful_set NAME REPLICAS [AFFINITY]
create_stateful_set() {
  kubectl create -f - <<END
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: $1 }
spec:
  replicas: $2
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: $1 } }
  template:
    metadata: { labels: { app: $1 } }
    spec:
      runtimeClassName: blue
      terminationGracePeriodSeconds: 1
      affinity: ${3-null}
      containers: [{ name: main, image: "busybox:local" }]
END
  kubectl rollout status --timeout 90s "statefulset/$1"
}

addresses_of() { for pod; do address_of "$pod" || return; done; }

# Nodes and control plane lose their power at once, and get it back. The boot id stays, since it belongs to the machine.
survives_power_cut() {
  local name before cluster began nodes pods=(db-{0..5})
  mapfile -t nodes < <(seq -f node-%g "$(<nodes)")
  create_stateful_set db 6
  before=$(addresses_of "${pods[@]}")
  cluster=$(ask .incarnation cluster status)
  create_pod starting 1
  for name in "${nodes[@]}" etcd kube-{apiserver,scheduler,controller-manager}; do cluster signal . "$name" KILL; done
  step "the power returns"
  for name in kubernetes "${nodes[@]}"; do cluster boot . "$name"; done
  within 120 kubectl get --raw /readyz
  began=$SECONDS
  within 180 has_old_addresses
  step "every pod has its old address $((SECONDS - began)) s after the API server is back"
  start_pod new 1
  within 90 check_addresses "${pods[@]}" starting new
  prints "$cluster" ask .incarnation cluster status
}

has_old_addresses() {
  duplicates >>found
  prints '' cat found && prints "$before" addresses_of "${pods[@]}"
}
