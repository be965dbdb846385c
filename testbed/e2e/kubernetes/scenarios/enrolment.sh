# shellcheck shell=bash
# Nodes enrol with the tokens of Kubernetes, and then no longer need its API.
# shellcheck source=testbed/e2e/kubernetes/steps.sh
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

# The serial of the certificate that the plugin of node N uses.
serial() { jq -r .tls.certificate "node-$1/etc/cni/net.d/quorate.d/node.json" | openssl x509 -noout -serial; }

agent_of() { k get pods -l app.kubernetes.io/component=agent --field-selector "spec.nodeName=node-$1" -o name; }

# Prints the items of quorate-node-tls that agents would mount with cert-manager, or nothing for all. The cluster lacks
# the kinds of cert-manager, so their template is left out.
items_with_cert_manager() {
  tar -xf "$DIST"/quorate-*.tgz --exclude cert-manager.yaml
  helm template quorate ./quorate --namespace quorate --dry-run=server --set tls.method=certManager --show-only templates/agent.yaml |
    kubectl create --dry-run=client --validate=false -f - -o 'jsonpath={..secret.items[*].key}'
}

step "with cert-manager, a new installation would get no shared certificate"
prints ca.crt items_with_cert_manager

step "helm install --wait: three nodes enrol, for 15 s at a time"
chart install --wait --set 'server.extraArgs={--node-certificate-s=15}'
within 60 nodes_use enrolled

step "with cert-manager, agents that mount the whole Secret would keep it"
prints '' items_with_cert_manager

step "an agent with the token of another service account is refused"
k get daemonset/quorate-agent -o json | jq '.spec.template.spec | def ours: map(select(.name | IN("tls", "token")));
  {apiVersion: "v1", kind: "Pod", metadata: {name: "other"}, spec: {
    nodeName: "node-1", serviceAccountName: "default", terminationGracePeriodSeconds: 1, volumes: .volumes | ours,
    containers: [.containers[0] | {name, image, env, args: (.args + ["--no-reconcile"]), volumeMounts: .volumeMounts | ours}]}}' |
  k create -f -
within 60 says "is not of the agents' account" k logs other
k delete pod other --wait=false

step "a retired node gets no address, and cannot enrol again with a new token"
within 30 plugin 2 ADD before
quoratectl --timeout 30s node retire kubernetes/node-2 --force --yes
not plugin 2 ADD retired
rm node-2/var/lib/cni/quorate/certificate
k delete "$(agent_of 2)" --timeout 60s
cannot_enrol() { k logs "$(agent_of 2)" | grep certificate | grep retired; }
within 60 cannot_enrol
not plugin 2 ADD still-retired

step "the CronJob registers a forgotten cluster, and the node enrols once it is accepted"
quoratectl --timeout 30s kubernetes forget kubernetes
run_job register quorate-register
quoratectl --timeout 30s node accept kubernetes/node-2 --machine-id "$(cat node-2/etc/machine-id)" --yes
within 90 plugin 2 ADD accepted

step "without the API server, each node renews twice and gets an address"
cluster stop . kube-apiserver
within 30 not kubectl get --raw /readyz
for _ in 1 2; do
  serials=()
  for n in 1 2 3; do serials[n]=$(serial "$n"); done
  for n in 1 2 3; do within 60 has_changed "${serials[n]}" serial "$n"; done
done
for n in 1 2 3; do plugin "$n" ADD without-api; done
