# shellcheck shell=bash
# An installation of the last release is upgraded, rolled back and upgraded again, and no ADD fails meanwhile.
# shellcheck source=testbed/e2e/kubernetes/steps.sh
. "$ROOT/testbed/e2e/kubernetes/steps.sh"
# shellcheck source=testbed/e2e/kubernetes/released.sh
. "$ROOT/testbed/e2e/kubernetes/released.sh"
# shellcheck source=testbed/e2e/kubernetes/load.sh
. "$ROOT/testbed/e2e/kubernetes/load.sh"

step "install 0.4.0, with enrolled nodes and the controller"
import_release "$QUORATE_RELEASED/d6c5611" 0.4.0
"$ROOT/scripts/released.sh" --chart >old-chart.tgz
helm install quorate old-chart.tgz --namespace quorate --create-namespace --set controller.enabled=true
start_pod old 1
within 180 nodes_use enrolled
before=$(fingerprint)
start_load

step "the chart of 0.4.0 runs today's images"
helm upgrade quorate old-chart.tgz --namespace quorate --reuse-values --set "image.tag=$(quoratectl version -o json | jq -r .version)"
wait_for_rollout
wait_for_replicas

step "helm rollback"
helm rollback quorate --namespace quorate
wait_for_rollout
wait_for_replicas

step "helm upgrade with the values of 0.4.0, and cluster upgrade to version 5"
chart upgrade --reuse-values
wait_for_rollout
wait_for_replicas
k rollout status deployment/quorate-controller --timeout 90s
prints 4 ask .clusterVersion cluster version
within 60 manual upgrade.md 'cluster upgrade'
within 30 prints 5 ask .clusterVersion cluster version
within 90 nodes_use enrolled
start_pod new 3

stop_load
within 60 check_addresses old new
prints "$before" fingerprint
