# shellcheck shell=bash
# An installation moves from the shared certificate to enrolment, and no ADD fails meanwhile.
# shellcheck source=testbed/e2e/kubernetes/steps.sh
. "$ROOT/testbed/e2e/kubernetes/steps.sh"
# shellcheck source=testbed/e2e/kubernetes/load.sh
. "$ROOT/testbed/e2e/kubernetes/load.sh"

shared_key() { field secret/quorate-node-tls '.data.tls\.key' | sha256sum; }

step "helm install without enrolment"
chart install --set enrolment.enabled=false
start_pod old 1
within 90 nodes_use shared
before=$(fingerprint)
key=$(shared_key)
# A node file that keeps the shared certificate.
cp -p node-1/etc/{cni/net.d/quorate.d/node,shared}.json
start_load

step "an upgrade that would refuse the shared certificate too early is stopped"
refuses 'would refuse the shared certificate' chart upgrade --reuse-values --set enrolment.enabled=true,enrolment.sharedCertificate=refuse
prints "$key" shared_key

step "helm upgrade with enrolment: the nodes enrol, and the shared certificate still works"
chart upgrade --reuse-values --set enrolment.enabled=true
wait_for_rollout
wait_for_replicas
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
