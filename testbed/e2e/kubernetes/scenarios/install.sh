# From nothing to a pod with an address, with one command.
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

step "helm install on an empty cluster"
chart install
# On the node without a machine id.
start_pod first 3
address=$(address_of first)
took=$((EPOCHSECONDS - STARTED))
step "from nothing to a pod with $address: $took s, of which $SECONDS s since helm install"
((took < 180)) || fail "That is not under three minutes."

step "quoratectl and kubectl quorate need only the kubeconfig"
check_addresses first
says "$address" kubectl quorate address list --timeout 30s

step "each node has enrolled, and there is no shared certificate"
within 60 nodes_use enrolled
has_no_shared_certificate

step "the allocation has the boot id that its agent sees"
agent=$(k get pods --field-selector spec.nodeName=node-3 -o name | grep quorate-agent)
boot=$(k exec "$agent" -- cat /proc/sys/kernel/random/boot_id)
prints "$boot" ask .allocation.bootId address show "$address"

step "helm uninstall refuses"
refuses 'pods still have addresses' helm uninstall quorate --namespace quorate

step "the other nodes give addresses too, and the pods reach each other"
start_pod second 1
start_pod third 2
check_addresses first second third
kubectl exec second -- ping -c 1 -W 10 "$address"
