# shellcheck shell=bash
# Pools as objects, labels, lost volumes, deleted nodes, and pods that start without the API server.
# shellcheck source=testbed/e2e/kubernetes/steps.sh
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

condition() { kubectl get "$1" -o 'jsonpath={.status.conditions[0].reason}: {.status.conditions[0].message}'; }

until_ready() { kubectl wait --for condition=Ready --timeout 90s "$@"; }

# Without the pools that the nodes' reports make if they are faster than the controller.
declared() { ask '[.items[] | select(.spec.name == null)] | tojson' kubernetes objects --all; }

# The pods that have addresses of that node.
held_on() { ask '[.addresses[].pod.name] | sort | join(" ")' address list --node "kubernetes/node-$1"; }

# Prints the number of rounds in which the controller has published the deleted nodes.
rounds() {
  kubectl get --raw "/api/v1/namespaces/quorate/pods/$(field pods "$of_controller.name"):7603/proxy/metrics" |
    awk '/^quorate_controller_rounds_total.*deleted_nodes.*"ok"/ { print $2 }'
}
of_controller='.items[?(@.metadata.labels.app\.kubernetes\.io/component=="controller")].metadata'

has_rounds() { (($(rounds) >= $1)); }

step "the manual's install, with its first pool as an object"
manual install.md 'helm install'
manual_file install.md pool.yaml
manual install.md 'apply -f pool.yaml'
# The nodes stand in for Multus, and get the manual's network.
ipam=$(grep -oP '"ipam": \{.*?\}' "$ROOT/docs/operate/install.md")
sed -i "s|\"ipam\": .*|$ipam }|" node-?/etc/cni/blue.d/1-blue.conf
start_pod first 1
prints 10.20.0.2 address_of first

step "agents and controller get short rounds, and deleted nodes are retired"
# Node 2 is deleted later.
kubectl label node node-1 node-3 stays=true
chart upgrade --reuse-values --set controller.retireNodes.enabled=true,controller.replicas=1 \
  --set-json 'server.extraArgs=["--min-silence-s=20"],agent.extraArgs=["--status-interval=2s"]' \
  --set-json 'controller.extraArgs=["--interval=2s","--retire-after=20s","--retire-per-hour=3600"]'
wait_for_rollout
k patch deployment quorate-controller --patch '{"spec": {"template": {"spec": {"nodeSelector": {"stays": "true"}}}}}'
k rollout status --timeout 90s deployment/quorate-controller
within 60 says '10.20.0.0/16   1      65532   Ready' kubectl get pools

step "objects are changed and broken, and a mistake blocks no other"
object Pool broken '{cidr: 10.30.0.0/24, exclude: [10.31.0.1]}'
object Reservation printers '{first: 10.20.0.3-10.20.0.9}'
kubectl patch pool blue --type merge --patch '{"spec": {"last": "10.20.0.200"}}'
until_ready reservation/printers
within 30 prints 10.20.0.200 ask .last pool show blue
within 30 says 'Refused: pool default:broken: exclude 10.31.0.1' condition pool/broken
within 30 says 'is outside 10.30.0.0/24' kubectl events --for pool/broken
refuses 'write a network' object Pool short '{cidr: 10.30.0.0}'
start_pod second 2
prints 10.20.0.10 address_of second

step "a node gets an address of its rack, and of another one after it is labelled again"
kubectl label node node-1 rack=a
object Pool rack-a '{cidr: 10.41.0.0/24, group: racks, nodeLabels: {rack: a}}'
object Pool rack-b '{cidr: 10.42.0.0/24, group: racks, nodeLabels: {rack: b}}'
until_ready pool/rack-{a,b}
POOL=racks says 10.41.0.1/24 plugin 1 ADD in-a
POOL=racks refuses NO_POOL_FITS plugin 3 ADD nowhere
kubectl label node node-1 rack=b --overwrite
within 30 says rack=b quoratectl node label kubernetes/node-1
POOL=racks says 10.42.0.1/24 plugin 1 ADD in-b

step "a deleted pool waits for its pods, and says for whom"
kubectl delete pool rack-a broken --wait=false
within 30 says 'container in-a on node-1 (10.41.0.1)' condition pool/rack-a
POOL=racks plugin 1 DEL in-a
POOL=racks plugin 1 DEL in-b
kubectl wait --for delete --timeout 30s pool/rack-a
prints 'blue rack-b' ask '[.pools[].name] | join(" ")' pool list

step "only what has no object yet is printed for adoption"
quoratectl reservation create 10.20.0.100
prints 10-20-0-100 ask '[.items[].metadata.name] | join(" ")' kubernetes objects
quoratectl reservation delete 10.20.0.100

step "all volumes and the kept settings are lost, and the objects bring pools, reservations and labels back"
before=$(declared)
k scale statefulset quorate --replicas 0
k delete pods --selector app.kubernetes.io/component=server --grace-period 1 --timeout 90s
k delete pvc --all --timeout 60s
kubectl --namespace kube-system patch secret quorate-settings --type merge --patch '{"data": null}'
k scale statefulset quorate --replicas 3
within 180 quoratectl cluster init
within 60 prints "$before" declared
quoratectl recover --yes --without-backup
says rack=b quoratectl node label kubernetes/node-1
start_pod third 3
prints 10.20.0.11 address_of third
check_addresses first second third

step "pods get addresses while the API server and the controller are stopped"
k scale deployment quorate-controller --replicas 0
within 60 prints '' field pods "$of_controller.name"
cluster signal . kube-apiserver STOP
cp node-1/etc/cni/net.d/0-pods.conf pods.conf
sed -i 's|"host-local".*|"quorate", "pools": [["blue"]] } }|' node-1/etc/cni/net.d/0-pods.conf
# The kubelet starts this pod without the API server.
cat >node-1/etc/manifests/static.yaml <<'END'
apiVersion: v1
kind: Pod
metadata: { name: static }
spec: { containers: [{ name: main, image: "busybox:local" }] }
END
within 60 grep -rq static-node-1 node-1/var/lib/cni/quorate/ledger
cp pods.conf node-1/etc/cni/net.d/0-pods.conf
POOL=racks says 10.42.0. plugin 1 ADD offline
POOL=racks plugin 1 DEL offline
cluster signal . kube-apiserver CONT
within 60 k scale deployment quorate-controller --replicas 1
k rollout status --timeout 120s deployment/quorate-controller
within 60 prints 'first static-node-1' held_on 1

step "a Node is deleted while its pods run: it is named, and nothing is released"
wait_for_replicas
# The others lose the way to that replica with its pod.
on_node_1=$(k get pods --selector app.kubernetes.io/component=server --field-selector spec.nodeName=node-1 -o name)
[[ $(ask .leader member list) == "${on_node_1#pod/}" ]] || quoratectl member transfer-leader "${on_node_1#pod/}"
cluster node . 2 pkill -KILL -x kubelet
kubectl delete node node-2
within 60 refuses 'kubernetes/node-2: deleted, but heard in the last five minutes' quoratectl --timeout 5s doctor
# Twice the wait.
within 120 has_rounds $(($(rounds) + 20))
prints second held_on 2

step "its machine is gone: its addresses come back"
cluster signal . node-2 KILL
within 90 prints '' held_on 2
within 30 says 'Quorate has retired the node, and released 1 attachment' kubectl events
prints 'first static-node-1' held_on 1
prints third held_on 3

step "an uninstall deletes no object and no pool"
helm uninstall quorate --namespace quorate --no-hooks
prints 'pool.ipam.quorate.io/blue' kubectl get pool blue -o name
prints '' kubectl get pools,reservations -o 'jsonpath={..deletionTimestamp}'
