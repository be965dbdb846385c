# shellcheck shell=bash
# The manual's recipe: Quorate starts without a pod network and without DNS, and then serves the first interface of pods.
# shellcheck source=testbed/e2e/kubernetes/steps.sh
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

# start_plain_pod NAME N
start_plain_pod() {
  kubectl run "$1" --image busybox:local --overrides '{"spec": {"nodeName": "node-'"$2"'"}}' -- busybox httpd -f -h /etc
  wait_for_pod "$1"
}

address_of() { kubectl get "pod/$1" -o 'jsonpath={.status.podIP}'; }

step "the cluster has no DNS and no pod network, so its nodes are not ready"
cluster stop . dnsmasq
rm node-?/etc/cni/net.d/0-pods.conf
for n in 1 2 3; do cluster node . "$n" ip route flush root 10.244.0.0/16; done
kubectl wait --for condition=Ready=false --timeout 90s node/node-{1,2,3}

step "the manual's installation"
manual_file host-network.md first.yaml
manual host-network.md first.yaml
within 60 nodes_use enrolled

step "the manual's network makes the nodes ready"
for n in 1 2 3; do manual host-network.md proxy_arp "$n"; done
kubectl wait --for condition=Ready --timeout 90s node/node-{1,2,3}

step "pods have their first address from Quorate, and reach each other and a Service"
start_plain_pod first 1
start_plain_pod second 2
kubectl exec first -- ping -c 1 -W 10 "$(address_of second)"
service=$(kubectl expose pod second --port 80 -o 'jsonpath={.spec.clusterIP}')
within 60 prints second timeout 10 kubectl exec first -- busybox wget -qO- "http://$service/hostname"

step "all replicas start again, although no pod can get an address meanwhile"
lose_pods 0 1 2
wait_for_replicas
start_plain_pod third 3
check_addresses first second third
