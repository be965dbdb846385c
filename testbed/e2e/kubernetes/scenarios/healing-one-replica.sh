# shellcheck shell=bash
# One replica on a cluster of one node without a StorageClass. It heals, and grows to three.
# nodes: 1
# shellcheck source=testbed/e2e/kubernetes/healing.sh
. "$ROOT/testbed/e2e/kubernetes/healing.sh"

# It has its whole grace period, and must end well before that is over.
end_replica() {
  local uid
  uid=$(field pod/quorate-0 .metadata.uid)
  k delete pod quorate-0 --wait=false
  within 20 are_pods_gone "$uid"
}

step "the manual's install on one node"
kubectl delete storageclass --all
manual install.md server.replicas=1
start_pod first 1
create_settings
start_churn

step "its pod is deleted"
heals end_replica

step "while the controller is down, quoratectl recover finds its settings and the nodes"
before=$(print_settings)
k scale deployment quorate-controller --replicas 0
k wait --for delete --timeout 60s pods --selector app.kubernetes.io/component=controller
lose_pods 0
within 60 k wait --for condition=Ready --timeout 0 pod/quorate-0
says 'from the Secrets kube-system/quorate-settings' quoratectl recover --yes
prints "$before" print_settings

step "an upgrade is a healing"
chart upgrade --reuse-values --set server.spread=false
wait_for_rollout
start_pod second 1

step "it grows to three replicas"
incarnation=$(ask .incarnation cluster status)
chart upgrade --reuse-values --set server.replicas=3
for n in 1 2; do within 120 quoratectl member add "quorate-$n"; done
wait_for_rollout
wait_for_replicas
prints "$incarnation" ask .incarnation cluster status
prints "$before" print_settings
end_churn first second
