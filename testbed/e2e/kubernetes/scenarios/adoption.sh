# An installation of 0.1.0 moves to the chart, with its volumes and addresses.
. "$ROOT/testbed/e2e/kubernetes/steps.sh"
. "$ROOT/testbed/e2e/kubernetes/released.sh"
OLD=$QUORATE_RELEASED/3dfa2c0

step "install 0.1.0"
import_release "$OLD" 0.1.0
"$OLD/quoratectl" certs init --kubernetes --namespace quorate --dns quorate.quorate.svc
kubectl create namespace quorate
kubectl apply --server-side -f quorate-certs/secrets.yaml
"$ROOT/scripts/released.sh" --manifests | kubectl apply -f -
within 120 prints 'true true true' k get pod/quorate-{0,1,2} -o 'jsonpath={..started}'
# 0.1.0 has no Secret for the admin.
export QUORATE_TLS_CA=quorate-certs/ca.crt QUORATE_TLS_CERT=quorate-certs/admin.crt QUORATE_TLS_KEY=quorate-certs/admin.key
quoratectl cluster init --fresh
wait_for_replicas
start_pod old 1
before=$(fingerprint)
unset "${!QUORATE_TLS_@}"

step "the manual's commands move it to the chart"
manual kustomize.md 'create secret'
manual kustomize.md --take-ownership
wait_for_rollout
wait_for_replicas
prints "$(quoratectl --version)" ask '[.replicas[].report.version] | "quoratectl " + unique[]' cluster status
prints "$before" fingerprint
# The agent of 0.1.0 never started on this node, which has no machine id.
start_pod new 3
check_addresses old new
