# shellcheck shell=bash
# `kubectl get` alone shows within 30 s why pods get no address.
# shellcheck source=testbed/e2e/kubernetes/healing.sh
. "$ROOT/testbed/e2e/kubernetes/healing.sh"

has_line() { kubectl get "${@:2}" | tr -s ' ' | tee /dev/stderr | grep -E "$1" >/dev/null; }

# shows PATTERN ARGUMENTS...
shows() { within 30 has_line "$@"; }

step "helm install, and a pool for the pods"
chart install
manual status.md 'kubectl wait'
object Pool blue '{cidr: 10.20.0.0/30}'
sed -i 's|"ipam": .*|"ipam": {"type": "quorate", "pools": [["blue"]]} }|' node-?/etc/cni/blue.d/1-blue.conf
shows ' 3/3 ' quoratecluster
refuses 'is not a network' object Pool wrong '{cidr: 10.54.0.0/33}'

step "the pool is full, and the pod's event needs no quoratectl"
start_pod first 1
start_pod second 2
shows 'blue 10.20.0.0/30 2 0 Full' pools
create_pod third 3
within 30 says 'widen or move the pool' kubectl events --for pod/third
object Pool blue '{cidr: 10.20.0.0/29}'
wait_for_pod third
shows 'blue 10.20.0.0/29 3 [1-9] Ready' pools

step "no subnet is left"
object Pool rail '{cidr: 10.30.0.0/27, perNode: {prefix: 28}}'
kubectl wait --for condition=Assigning --timeout 30s pool/rail
POOL=rail plugin 1 ADD on-rail
POOL=rail plugin 2 ADD on-rail
shows ' OutOfSubnets' pool rail
POOL=rail plugin 1 DEL on-rail
POOL=rail plugin 2 DEL on-rail

step "a tenant's range is visible, and blocks no Pool"
plugin 1 ADD of-tenant
shows '10.21.0.0/16 Network 1' quorate
kubectl label namespace default team=money
object Pool bank '{cidr: 10.21.7.0/24, namespaceSelector: {matchLabels: {team: money}}}'
shows 'bank 10.21.7.0/24 0 254 Ready' pools
plugin 1 DEL of-tenant

step "the reservation of a probe is visible"
# The next address is .5, because .3 is the broadcast address of the first two pods.
object Pool blue '{cidr: 10.20.0.0/28}'
shows 'blue 10.20.0.0/28' pools
cluster node . 3 ip address add 10.20.0.5/28 dev eth1
start_pod fourth 1
shows '10.20.0.5 Probe' undeclaredranges
cluster node . 3 ip address del 10.20.0.5/28 dev eth1

step "all volumes are lost, and the counts are right after the healing"
# This is the age that the kept settings may have.
sleep 10
lose_volumes 0 1 2
shows ' False' quoratecluster -o 'jsonpath= {..conditions[0].status}'
within 120 kubectl wait --for condition=Ready --timeout 0 quoratecluster/quorate
shows 'blue 10.20.0.0/28 4 [1-9] Ready' pools

step "a move names its pods, and finishes by itself"
object Pool blue '{cidr: 10.20.1.0/28, movedFrom: 10.20.0.0/28}'
shows '10.20.1.0/28, from 10.20.0.0/28 4 14 Moving' pools
shows 'default/first on node-1' pools -o wide
kubectl delete pods first second third fourth --timeout 60s
shows 'blue 10.20.1.0/28 0 14 Ready' pools

step "a recovery refuses all pods"
chart upgrade --reuse-values --set controller.healing.enabled=false
wait_for_rollout
stop_replicas
shows '10.20.1.0/28 Unknown' pool blue
shows ' Down' quoratecluster
k delete pvc --all --timeout 60s
k scale statefulset quorate --replicas 3
within 180 quoratectl cluster init
shows ' Recovering' pool blue
shows ' Recovering' quoratecluster
quoratectl recover --yes
shows 'blue 10.20.1.0/28 0 14 Ready' pools

step "Quorate is uninstalled"
helm uninstall quorate --namespace quorate --wait
shows 'blue 10.20.1.0/28 Uninstalled' pools
shows 'quorate Uninstalled' quoratecluster
