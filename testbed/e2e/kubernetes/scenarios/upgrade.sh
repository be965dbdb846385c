# shellcheck shell=bash
# An installation of the last release is upgraded, rolled back and upgraded again, and no ADD fails meanwhile.
# shellcheck source=testbed/e2e/kubernetes/steps.sh
. "$ROOT/testbed/e2e/kubernetes/steps.sh"
# shellcheck source=testbed/e2e/kubernetes/released.sh
. "$ROOT/testbed/e2e/kubernetes/released.sh"

step "install 0.3.0, with enrolled nodes and the controller"
import_release "$QUORATE_RELEASED/e03c63c" 0.3.0
"$ROOT/scripts/released.sh" --chart e03c63c >old-chart.tgz
helm install quorate old-chart.tgz --namespace quorate --create-namespace --set controller.enabled=true
start_pod old 1
within 180 nodes_use enrolled
before=$(fingerprint)
start_load

step "the chart of 0.3.0 runs today's images"
helm upgrade quorate old-chart.tgz --namespace quorate --reuse-values --set "image.tag=$(quoratectl version -o json | jq -r .version)"
wait_for_rollout
wait_for_replicas

step "helm rollback"
helm rollback quorate --namespace quorate
wait_for_rollout
wait_for_replicas

step "helm upgrade with the values of 0.3.0, and cluster upgrade"
chart upgrade --reuse-values
wait_for_rollout
wait_for_replicas
k rollout status deployment/quorate-controller --timeout 90s
within 60 manual upgrade.md 'cluster upgrade'
within 90 nodes_use enrolled
start_pod new 3

stop_load
within 60 check_addresses old new
prints "$before" fingerprint
