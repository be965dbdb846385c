# shellcheck shell=bash
# Three replicas without volumes: a rolling update, lost pods, and a lost namespace.
# shellcheck source=testbed/e2e/kubernetes/healing.sh
. "$ROOT/testbed/e2e/kubernetes/healing.sh"

VALUES=(--set server.storage.type=emptyDir)

# Argo CD runs the hooks at every sync, also right after a loss.
lose_all_and_sync() {
  lose_pods 0 1 2
  chart upgrade "${VALUES[@]}" &
  sync=$!
}

step "helm install with emptyDir"
chart install "${VALUES[@]}"
prints '' k get pvc -o name
for n in 1 2 3; do start_pod "pod$n" "$n"; done
create_settings
start_churn

step "a rolling update loses one replica's data at a time, and needs no healing"
incarnation=$(ask .incarnation cluster status)
k rollout restart statefulset/quorate
wait_for_rollout
wait_for_replicas
prints "$incarnation" ask .incarnation cluster status

step "all pods are deleted, and the hooks run meanwhile"
heals lose_all_and_sync
wait "$sync"
end_churn pod1 pod2 pod3

step "the namespace is deleted with all certificates, and the next installation has the settings"
before=$(print_settings)
stop_replicas
kubectl delete namespace quorate --timeout 120s
chart install "${VALUES[@]}"
prints "$before" print_settings
start_pod last 2
check_addresses pod1 pod2 pod3 last
