# shellcheck shell=bash
# All volumes are lost while a node with a replica is cut off, and no command follows.
# shellcheck source=testbed/e2e/kubernetes/healing.sh
. "$ROOT/testbed/e2e/kubernetes/healing.sh"

lose_all_without_node() {
  local silent
  silent=$(k get pods "${SERVERS[@]}" --field-selector "spec.nodeName=node-$1" -o name)
  cut_off "$1"
  k delete pvc --all --wait=false
  k delete "$silent" --grace-period 1 --wait=false
  # shellcheck disable=SC2046
  lose_pods $(seq 0 2 | grep -v "${silent##*-}")
}

step "helm install"
chart install --wait
for n in 1 2 3; do start_pod "pod$n" "$n"; done
create_settings
start_churn

# Node 1 has the pods that come and go.
n=$(k get pods --selector app.kubernetes.io/component=controller -o 'jsonpath={..nodeName}' | grep -o '[23]' | head -n 1)
step "all volumes are deleted while node $n is cut off, with a replica and a controller"
heals lose_all_without_node "$n"
start_pod new 1
says 'the controller goes on without them' manual backup-and-recovery.md events

step "the node returns"
reconnect "$n"
wait_for_replicas
end_churn pod1 pod2 pod3 new
