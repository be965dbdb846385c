# shellcheck shell=bash
# Volumes are lost while pods come and go, and no command follows.
# shellcheck source=testbed/e2e/kubernetes/healing.sh
. "$ROOT/testbed/e2e/kubernetes/healing.sh"

# Prints the folders of the replicas' volumes.
volumes() { for name in $(field pvc ..volumeName); do echo "${name%-*}/var/volumes/${name##*-}"; done; }

put_old_copies_back() {
  stop_replicas
  volumes | xargs -I {} rm -r {}/data
  tar -xf copies.tar
  k scale statefulset quorate --replicas 3
}

lose_all_with_node_3() {
  cut_off 3
  # Kubernetes cannot tell whether it has got an address.
  create_pod pending 3
  lose_volumes 0 1 2
}

step "helm install with the controller. Node 3 is cut off later, so it gets no replica"
kubectl label node node-1 node-2 stays=true
chart install --set server.spread=false,server.nodeSelector.stays=true
for n in 1 2 3; do start_pod "pod$n" "$n"; done
create_settings
start_churn

step "all three volumes and pods are deleted"
heals lose_volumes 0 1 2
says 'has recovered from a loss' manual backup-and-recovery.md events
says FinishHealing quoratectl --timeout 30s audit

step "two of them are deleted"
heals lose_volumes 0 2

step "old copies of all volumes are put back"
stop_replicas
volumes | xargs tar -cf copies.tar
k scale statefulset quorate --replicas 3
wait_for_replicas
heals put_old_copies_back

step "all are deleted while a node with a Pending pod is cut off"
# As Multus would.
shown=$(address_of pod3)
kubectl annotate pod pod3 k8s.v1.cni.cncf.io/networks=blue "k8s.v1.cni.cncf.io/network-status=[{\"ips\": [\"$shown\"]}]"
heals lose_all_with_node_3
says 'kubernetes/node-3 shows it' quoratectl --timeout 30s address show "$shown"
end_churn pod1 pod2
