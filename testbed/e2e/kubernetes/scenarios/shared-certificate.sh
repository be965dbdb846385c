# shellcheck shell=bash
# An installation of 0.2.0 moves from the shared certificate to enrolment, and no ADD fails meanwhile.
# shellcheck source=testbed/e2e/kubernetes/steps.sh
. "$ROOT/testbed/e2e/kubernetes/steps.sh"
# shellcheck source=testbed/e2e/kubernetes/released.sh
. "$ROOT/testbed/e2e/kubernetes/released.sh"

shared_key() { field secret/quorate-node-tls '.data.tls\.key' | sha256sum; }

step "install 0.2.0"
import_release "$QUORATE_RELEASED/879ec7f" 0.2.0
"$ROOT/scripts/released.sh" --chart 879ec7f >old-chart.tgz
helm install quorate old-chart.tgz --namespace quorate --create-namespace
start_pod old 1
before=$(fingerprint)
key=$(shared_key)
# A node file that keeps the shared certificate.
cp -p node-1/etc/{cni/net.d/quorate.d/node,shared}.json
start_load

step "an upgrade that would refuse the shared certificate too early is stopped"
refuses 'would refuse the shared certificate' chart upgrade --reuse-values --set enrolment.sharedCertificate=refuse
prints "$key" shared_key

step "helm upgrade with the values of 0.2.0"
chart upgrade --reuse-values
wait_for_rollout
wait_for_replicas
within 90 nodes_use shared

step "the nodes enrol after cluster upgrade"
within 60 manual upgrade.md 'cluster upgrade'
run_job register quorate-register
within 180 nodes_use enrolled
for verb in ADD DEL; do plugin 1 "$verb" accepted /etc/shared.json; done

step "the shared certificate is refused, and then deleted"
chart upgrade --reuse-values --set enrolment.sharedCertificate=refuse
wait_for_rollout
refuses 'is refused' plugin 1 ADD refused /etc/shared.json
run_job renewal quorate-certificates
has_no_shared_certificate
start_pod new 3

stop_load
within 60 check_addresses old new
prints "$before" fingerprint
