# shellcheck shell=bash
# Fixed addresses for replicas and virtual machines, with the chart's admission policy.
# shellcheck source=testbed/e2e/kubernetes/healing.sh
. "$ROOT/testbed/e2e/kubernetes/healing.sh"

VM=payments-ledger-postgres-primary-production-a

# launcher_pod N [LABEL]: prints a pod for node N, with the names, labels and annotations that virt-controller 1.10 gives it.
launcher_pod() {
  cat <<END
apiVersion: v1
kind: Pod
metadata:
  generateName: virt-launcher-$VM-
  labels: { kubevirt.io: virt-launcher, vm.kubevirt.io/name: $VM, ${2-} }
  annotations:
    kubevirt.io/domain: $VM
    k8s.v1.cni.cncf.io/networks: '[{"name":"blue","namespace":"default","interface":"pod16477688c0e"}]'
    network.kubevirt.io/addresses: '{"blue": ["10.20.0.5"]}'
spec:
  runtimeClassName: blue
  nodeName: node-$1
  terminationGracePeriodSeconds: 1
  containers: [{ name: compute, image: "busybox:local" }]
END
}

# launch N [LABEL]: starts such a pod, and prints its name.
launch() {
  local pod
  pod=$(launcher_pod "$@" | kubectl create -f - -o 'jsonpath={.metadata.name}')
  wait_for_pod "$pod" >&2
  echo "$pod"
}

address_of_vm() { kubectl exec "$1" -- ip -4 -o address show dev pod16477688c0e | grep -oP 'inet \K10\.20\.0\.\d+'; }

# apply_example NAME: an example of the manual, with the image and the network of this cluster.
apply_example() {
  manual_file identities.md "$1.yaml"
  sed "s|containers: .*|runtimeClassName: blue\n      terminationGracePeriodSeconds: 1\n      &|; s|image: $1|image: 'busybox:local'|" \
    "$1.yaml" | kubectl apply -f -
}

roll() { kubectl rollout restart "$1" && kubectl rollout status --timeout 180s "$1"; }

is_web_in_its_set() {
  local addresses
  # shellcheck disable=SC2046
  addresses=$(addresses_of $(kubectl get pods --selector app=web -o name))
  prints 3 grep -cx '10\.20\.0\.1[2-5]' <(sort -u <<<"$addresses") && prints 3 wc -l <<<"$addresses"
}

step "helm install. The network blue has 15 addresses, reads the pods' annotations, and lets launcher pods share"
for n in 1 2 3; do
  cp "$ROOT/testbed/e2e/kubernetes/cluster/annotated.sh" "node-$n/opt/cni/bin/annotated"
  cluster node . "$n" tee /etc/cni/blue.d/1-blue.conf <<'END'
{ "cniVersion": "1.0.0", "name": "blue", "type": "annotated", "master": "eth1",
  "capabilities": { "io.kubernetes.cri.pod-annotations": true },
  "ipam": { "type": "quorate", "range": "10.20.0.0/24", "range_end": "10.20.0.15", "liveMigration": true } }
END
done
kubectl create -f - <<'END'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: virtualmachines.kubevirt.io }
spec:
  group: kubevirt.io
  scope: Namespaced
  names: { kind: VirtualMachine, plural: virtualmachines }
  versions: [{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object } } }]
END
chart install --wait --set 'controller.extraArgs={--end-waits-after=5s,--interval=5s}'
manual identities.md 'get mutatingadmissionpolicy'

step "three replicas of a StatefulSet and of a Deployment roll through their sets"
apply_example db
apply_example web
kubectl rollout status --timeout 180s statefulset/db
kubectl rollout status --timeout 180s deployment/web
roll statefulset/db
roll deployment/web
prints $'10.20.0.8\n10.20.0.9\n10.20.0.10' addresses_of db-{0..2}
within 60 is_web_in_its_set
prints '' duplicates
says 'StatefulSet default/db' quoratectl address show 10.20.0.9
kubectl delete deployment web --cascade=foreground

step "a VM with a long name gets the address that its owner has chosen"
kubectl create -f - <<<"{apiVersion: kubevirt.io/v1, kind: VirtualMachine, metadata: {name: $VM}}"
source=$(launch 1)
prints 10.20.0.5 address_of_vm "$source"
within 60 says "VirtualMachine default/$VM" quoratectl address show 10.20.0.5

step "it migrates in a full pool"
for range in 10.20.0.1-10.20.0.4 10.20.0.6-10.20.0.7 10.20.0.11-10.20.0.15; do quoratectl reservation create "$range"; done
create_pod other 3
within 60 says POOL_EXHAUSTED kubectl events --for pod/other
target=$(launch 2 'kubevirt.io/migrationJobUID: "7"')
prints 10.20.0.5 address_of_vm "$target"
kubectl delete pod "$source"

step "it stops, and its address waits"
kubectl delete pod "$target"
says "VirtualMachine default/$VM is deleted" quoratectl address show 10.20.0.5
within 60 says '(3/15 used' kubectl events --for pod/other

step "it is deleted, and the address comes back"
kubectl delete virtualmachine "$VM"
wait_for_pod other
prints 10.20.0.5 address_of other
