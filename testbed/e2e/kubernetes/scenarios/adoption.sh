# An installation with kustomize moves to the chart, with its volumes and addresses.
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

step "install the kustomize base, with the shared node certificate"
quoratectl certs init --kubernetes --namespace quorate --dns quorate.quorate.svc
kubectl apply -f ../quorate/deploy/kustomize/namespace.yaml
kubectl apply --server-side -f quorate-certs/secrets.yaml
kubectl apply -k ../quorate/deploy/kustomize/base
within 120 prints 'true true true' k get pod/quorate-{0,1,2} -o 'jsonpath={..started}'
# Without --with-admin, there is no Secret for the admin.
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
prints "$before" fingerprint
start_pod new 3
check_addresses old new
