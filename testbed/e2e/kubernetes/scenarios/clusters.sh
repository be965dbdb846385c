# shellcheck shell=bash
# A second Kubernetes cluster on the same VLAN joins. Its node and its pods have the same names as those of the first.
# shellcheck source=testbed/e2e/kubernetes/steps.sh
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

# Runs a command with the kubectl and helm of the second cluster.
east() (
  PATH=$PWD/east-bin:$PATH
  "$@"
)

# listed CLUSTER: prints the addresses that Quorate has for the pods of that cluster, by the pods' names.
listed() { ask '.addresses | sort_by(.pod.name)[].address' address list --cluster "$1"; }

actual() { for pod in web-{1,2,3}; do wait_for_pod "$pod" >&2 && address_of "$pod"; done; }

step "a second cluster starts"
cluster up east 1 3>&-
cluster import east "$DIST"/*.oci.tar
cluster link . east
for n in 1 2 3; do cluster node . "$n" ip address add "10.0.0.$((9 + n))/24" dev eth1; done
cluster node east 1 ip address add 10.0.0.20/24 dev eth1
cluster node east 1 iptables -t nat -A POSTROUTING -s 10.244.0.0/16 -o eth1 -j MASQUERADE
mkdir east-bin
for program in kubectl helm; do
  printf '#!/bin/bash\nexec %q run %q %q "$@"\n' "$ROOT/testbed/e2e/kubernetes/cluster.sh" "$PWD/east" "$(command -v "$program")" |
    install /dev/stdin "east-bin/$program"
done

step "the first one has the replicas, with the manual's node ports"
chart install
manual_file clusters.md expose.yaml
manual clusters.md expose.yaml
manual certificates.md 'get secret quorate-ca'
manual clusters.md '--role cluster'
manual_file clusters.md east.yaml
east manual clusters.md 'create secret generic'

step "the second one is refused under the name of the first, even with a certificate for it"
quoratectl certs issue --role cluster --name kubernetes
east k delete secret quorate-cluster-tls
east k create secret tls quorate-cluster-tls --cert quorate-certs/cluster-kubernetes.crt --key quorate-certs/cluster-kubernetes.key
refuses "$(kubectl get namespace kube-system -o 'jsonpath={.metadata.uid}')" east chart install -f east.yaml --set clusterName=kubernetes
prints '' east k get daemonsets -o name

step "it joins under its own name"
manual clusters.md --force
east manual clusters.md 'delete secret'
east manual clusters.md east.yaml
manual clusters.md 'kubernetes list'
within 60 prints enrolled ask '.nodes[].certificate' node list --cluster east
east run_job register quorate-register

step "pods of both take from one pool, and reach each other"
for n in 1 2 3; do
  create_pod "web-$n" "$n"
  east create_pod "web-$n" 1
done
here=$(actual)
there=$(east actual)
prints "$here" listed kubernetes
prints "$there" listed east
prints 6 wc -l < <(printf '%s\n' "$here" "$there" | sort -u)
prints 1 ask '.pools | length' pool list
for address in $there; do kubectl exec web-2 -- ping -c 1 -W 10 "$address"; done

step "it can leave only without addresses, and the first one keeps its own"
refuses 'pods still have addresses' east helm uninstall quorate --namespace quorate
east kubectl delete pod web-{1,2,3} --timeout 60s
within 60 prints '' listed east
east manual uninstall.md 'helm uninstall'
manual clusters.md 'kubernetes forget'
check_addresses web-{1,2,3}
