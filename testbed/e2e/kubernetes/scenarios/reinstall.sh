# Installing again: after the loss of all data, and after a clean uninstall.
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

plugins() { find node-?/opt/cni/bin -name quorate | wc -l; }

# The controller would heal this loss by itself.
chart() { helm "$1" quorate "$DIST"/quorate-*.tgz --namespace quorate --create-namespace --set controller.enabled=false "${@:2}"; }

step "helm install"
chart install
start_pod old 1

step "namespace and volumes are deleted while a pod has an address"
read -ra volumes <<<"$(field pvc ..volumeName)"
kubectl delete namespace quorate --timeout 120s
kubectl delete pv "${volumes[@]}" --timeout 60s

step "the next installation is recovering, and gives no address"
refuses 'the cluster is recovering' chart install
prints true ask .recovering cluster status
wait_for_rollout
create_pod new 2
within 60 says recover kubectl events --for pod/new
prints Pending kubectl get pod new -o 'jsonpath={.status.phase}'

step "after quoratectl recover, the new pod gets another address"
refuses --without-backup quoratectl recover --yes
quoratectl recover --yes --without-backup
chart upgrade --install
wait_for_pod new
check_addresses old new

step "the manual's uninstall"
before=$(fingerprint)
kubectl delete pod old new --timeout 60s
within 60 check_addresses
prints 3 plugins
manual uninstall.md agent.uninstall
prints 0 plugins
manual uninstall.md 'helm uninstall'
within 90 prints '' k get all,roles,rolebindings -o name

step "an installation on the volumes that stayed is the same cluster"
chart install
start_pod again 3
check_addresses again
prints "$before" fingerprint

step "after a clean uninstall, an installation without volumes needs no other step"
kubectl delete pod again --timeout 60s
within 60 check_addresses
manual uninstall.md 'helm uninstall'
kubectl delete namespace quorate --timeout 120s
chart install
start_pod last 1
check_addresses last
