# shellcheck shell=bash
# DNS names on an additional network, with CoreDNS and Kubernetes' own controllers.
# shellcheck source=testbed/e2e/kubernetes/steps.sh
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

DOMAIN=db-blue.shop.svc.cluster.local

# answers ARGUMENT...: what dig prints, in order.
answers() { dig +short @10.200.0.254 "$@" | LC_ALL=C sort; }

# pings POD PEER ADDRESS: the pod finds its peer by name at that address, and gets an answer over the additional network.
pings() { says "64 bytes from $3" kubectl exec "$1" -- ping -c 1 -W 2 -I eth1 "$2.db-blue"; }

step "CoreDNS takes the place of dnsmasq"
cluster stop . dnsmasq
cat >Corefile <<END
cluster.local in-addr.arpa {
  bind 10.200.0.254
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $KUBECONFIG test
  }
}
END
coredns &>logs/coredns.log &
trap 'kill %1' EXIT
within 60 prints 10.96.0.1 answers kubernetes.default.svc.cluster.local

step "the manual turns the names on"
chart install --wait
manual names.md 'controller.names=true'
wait_for_rollout

step "two pods of a StatefulSet reach each other by name"
kubectl create namespace shop
kubectl config set-context --current --namespace shop
manual_file names.md db-blue.yaml
kubectl apply -f db-blue.yaml -f - <<'END'
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db }
spec:
  replicas: 2
  selector: { matchLabels: { app: db } }
  template:
    metadata: { labels: { app: db } }
    spec:
      runtimeClassName: blue
      terminationGracePeriodSeconds: 1
      containers: [{ name: main, image: "busybox:local" }]
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: db } } }
END
kubectl rollout status --timeout 120s statefulset/db
first=$(address_of db-0) second=$(address_of db-1)
within 30 prints "$first"$'\n'"$second" answers "$DOMAIN"
pings db-0 db-1 "$second"
pings db-1 db-0 "$first"
prints "db-0.$DOMAIN." answers -x "$first"
says "$first" manual names.md 'get endpointslices'

step "dig prints what the manual shows"
shown=$(sed -n '/^\$ dig/,/^```/p' "$ROOT/docs/operate/names.md" | sed '$d')
ask_as_shown() {
  local -a words
  while read -ra words; do echo "${words[*]}" && answers "${words[@]:3}"; done < <(grep '^\$' <<<"$shown")
}
prints "$shown" ask_as_shown

step "a pod is deleted: its name leaves, and returns with the same address"
kubectl cordon --selector kubernetes.io/os=linux
kubectl delete pod db-0 --wait=false
within 30 prints '' answers "db-0.$DOMAIN"
prints "$second" answers "$DOMAIN"
kubectl uncordon --selector kubernetes.io/os=linux
within 120 prints "$first" answers "db-0.$DOMAIN"
prints "$first" address_of db-0
pings db-1 db-0 "$first"

step "the advice for a Service with a selector gives only the addresses of this network"
kubectl create service clusterip db --clusterip None
kubectl label service db ipam.quorate.io/network=blue
within 30 says 'Create a new Service' kubectl events --for service/db
kubectl annotate service db ipam.quorate.io/selector=app=db
kubectl patch service db --patch '{"spec": {"selector": null}}'
within 30 says 'Delete the Service, and create it again' kubectl events --for service/db
kubectl delete service db
sed 's/db-blue/db/; /ports/,$d' db-blue.yaml | kubectl apply -f -
within 60 prints "$first"$'\n'"$second" answers db.shop.svc.cluster.local
prints "$first" answers db-0.db.shop.svc.cluster.local

step "names stay without the replicas, and a deleted pod still loses its name"
k scale statefulset quorate --replicas 0
k delete pods --selector app.kubernetes.io/component=server --grace-period 1 --timeout 90s
kubectl scale statefulset db --replicas 1
within 30 prints '' answers "db-1.$DOMAIN"
prints "$first" answers "$DOMAIN"

step "the manual removes what an uninstall leaves"
helm uninstall quorate --namespace quorate --no-hooks
within 60 prints '' k get pods --selector app.kubernetes.io/component=controller --output name
manual names.md 'delete endpointslices'
within 30 prints '' answers "$DOMAIN"
