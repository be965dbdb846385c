# shellcheck shell=bash
# Nodes with replicas die, return and are replaced. Only Kubernetes is told.
# shellcheck source=testbed/e2e/kubernetes/healing.sh
. "$ROOT/testbed/e2e/kubernetes/healing.sh"

runs_elsewhere() { has_changed "$node" kubectl get pod db-0 -o 'jsonpath={.spec.nodeName}' && address_of db-0; }

# moves COMMAND...: kills the node of db-0, and runs the command, which taints it.
moves() {
  local node began
  node=$(kubectl get pod db-0 -o 'jsonpath={.spec.nodeName}')
  cluster signal . "$node" KILL
  "$@"
  began=$SECONDS
  within 120 runs_elsewhere
  step "db-0 runs $((SECONDS - began)) s after the taint"
  prints "$address" address_of db-0
  within 30 says AddressesReleased kubectl events --for "node/$node"

  step "$node returns"
  cluster boot . "$node"
  kubectl wait --for condition=Ready --timeout 90s "node/$node"
  kubectl taint node "$node" node.kubernetes.io/out-of-service-
  start_pod "on-$node" "${node#node-}"
  kubectl delete pod "on-$node" --timeout 60s
  wait_for_replicas
}

taint() { kubectl taint node "$node" node.kubernetes.io/out-of-service=nodeshutdown:NoExecute; }

taint_once_it_is_down() { kubectl wait --for condition=Ready=Unknown --timeout 120s "node/$node" && taint; }

taint_and_force() { taint && kubectl delete pod db-0 --force; }

step "helm install, and a StatefulSet. Node 1 has the pods that come and go"
chart install --wait
create_stateful_set db 1 '{nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms:
        [{matchFields: [{key: metadata.name, operator: NotIn, values: [node-1]}]}]}}}'
address=$(address_of db-0)
start_churn

step "its node is killed, and tainted"
moves taint_once_it_is_down

step "the next node too, and the new pod asks before the release"
moves taint_and_force

step "node 2 is replaced by a new machine, which lacks the replica's volume"
kubectl scale statefulset db --replicas 0
kubectl wait --for delete --timeout 60s pod/db-0
replica=$(k get pods "${SERVERS[@]}" --field-selector spec.nodeName=node-2 -o 'jsonpath={..metadata.name}')
volume=$(field "pvc/data-$replica" .spec.volumeName)
cluster signal . node-2 KILL
kubectl delete node node-2
began=$SECONDS
within 60 says VolumeStranded k events
rm -r node-2/{etc,opt,var/lib/{cni,kubelet}} "node-2/var/volumes/${volume##*-}"
cluster boot . node-2
within 480 has_changed "$volume" field "pvc/data-$replica" .spec.volumeName
wait_for_replicas
step "three voters after $((SECONDS - began)) s"
start_pod new 2
end_churn new
