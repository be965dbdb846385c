# Upgrades, renewals and lost replicas.
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

# Asks for an eviction as `kubectl drain` does, but leaves the pod alone.
may_evict() {
  kubectl create --raw "/api/v1/namespaces/quorate/pods/$1/eviction?dryRun=All" -f - \
    <<<'{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'"$1"'"}}'
}

# Keeps a replica down until its node is uncordoned, since its volume is there.
take_down() {
  kubectl cordon "$(field "pod/$1" .spec.nodeName)"
  lose_pods "${1#quorate-}"
}

completions() { k get events --field-selector "reason=Completed,involvedObject.name=$1" -o name | wc -l; }

id_of() { ask ".members[] | select(.name == \"$1\" and .role == \"voter\") | .idText" member list; }

step "helm install --wait"
chart install --wait
start_pod first 1
before=$(fingerprint)

step "the manual's rollback follows an uninstall that was refused"
refuses 'pods still have addresses' helm uninstall quorate --namespace quorate
manual uninstall.md 'helm rollback'

step "helm upgrade --wait replaces all pods, runs the hooks again, and keeps cluster and authority"
chart upgrade --wait --set server.podAnnotations.round=2,agent.podAnnotations.round=2
prints '2 2 2 2 2 2' field pods ..annotations.round
for runs in certificates=2 prepare=2 rollback=1 initialize=3 check=3; do
  within 30 prints "${runs#*=}" completions "quorate-${runs%=*}"
done
prints "$before" fingerprint
check_addresses first

step "the CronJob's job replaces a certificate"
k patch secret quorate-admin-tls --patch '{"stringData": {"tls.crt": "damaged"}}'
k create job renewal --from cronjob/quorate-certificates
k wait --for condition=Complete --timeout 60s job/renewal
says 'issuing a certificate' k logs job/renewal
prints "$before" fingerprint

step "an upgrade is refused while a replica is missing"
within 60 may_evict quorate-2
take_down quorate-0
refuses 'a replica is missing (quorate-0)' chart upgrade --set server.podAnnotations.round=3
prints 2 field statefulset/quorate .spec.template.metadata.annotations.round

step "a deleted replica goes on serving until the missing one is back"
uid=$(field pod/quorate-2 .metadata.uid)
k delete pod quorate-2 --wait=false
within 30 says 'not stopping yet' k logs quorate-2
start_pod second 2
check_addresses first second
prints "$uid" field pod/quorate-2 .metadata.uid
kubectl uncordon node-{1,2,3}
within 90 has_changed "$uid" field pod/quorate-2 .metadata.uid
wait_for_replicas

step "an eviction is refused without a majority"
take_down quorate-0
take_down quorate-1
k wait --for condition=Ready=false --timeout 60s pod/quorate-2
within 30 prints 0 field pdb/quorate .status.currentHealthy
refuses 'disruption budget' may_evict quorate-2
kubectl uncordon node-{1,2,3}
wait_for_replicas

step "the manual's commands give a replica an empty disk"
id=$(id_of quorate-1)
manual replicas.md data-quorate-1
within 120 has_changed "$id" id_of quorate-1
wait_for_replicas
start_pod third 3
check_addresses first second third
