# shellcheck shell=bash
# Claims, with the real scheduler and kubelet, and the agent's real minimum age. The scripts in ../dranet play DRANET.
. "$ROOT/testbed/e2e/kubernetes/steps.sh"
DRANET=$ROOT/testbed/e2e/kubernetes/dranet STATE=/var/run/dranet

on() { cluster node . "$@"; }

# Node N gets the driver, and nine devices. DRANET also lists devices that have no interface name.
start_dranet() {
  cp "$DRANET/sandbox.sh" "node-$1/opt/cni/bin/dranet"
  jq '{cniVersion, name, plugins: [., {type: "dranet"}]}' "node-$1/etc/cni/net.d/0-pods.conf" >"node-$1/etc/cni/net.d/0-pods.conflist"
  rm "node-$1/etc/cni/net.d/0-pods.conf"
  on "$1" /usr/bin/python3 "$DRANET/driver.py" &>"logs/node-$1-driver.log" &
  within 60 on "$1" grep -q registered "$STATE/log"
  jq -n --arg node "node-$1" '{apiVersion: "resource.k8s.io/v1", kind: "ResourceSlice", metadata: {name: $node}, spec: {
    driver: "dra.net", nodeName: $node, pool: {name: $node, generation: 1, resourceSliceCount: 1},
    devices: [{name: "pci-0000-00-03-0"}, (range(8) | {name: "pci-0000-8\(.)-00-0", attributes: {"dra.net/ifName": {string: "rdma\(.)"}}})]}}' |
    kubectl create -f -
}

# template NAME COUNT: a claim for the first rails.
template() {
  jq -n --arg name "$1" --argjson count "$2" '{apiVersion: "resource.k8s.io/v1", kind: "ResourceClaimTemplate", metadata: {$name},
    spec: {spec: {devices: {
      requests: [range($count) | {name: "rail\(.)", exactly: {deviceClassName: "dranet"}}],
      config: [range($count) | {requests: ["rail\(.)"], opaque: {driver: "dra.net", parameters: {profile: "rail\(.)"}}}]}}}}' |
    kubectl create -f -
}

# claim_pod NAME N TEMPLATE. No container names the claim, so the kubelet's list does not show it.
claim_pod() {
  kubectl run "$1" --image busybox:local --overrides '{"spec": {"nodeSelector": {"kubernetes.io/hostname": "node-'"$2"'"},
    "terminationGracePeriodSeconds": 1, "resourceClaims": [{"name": "rails", "resourceClaimTemplateName": "'"$3"'"}]}}'
}

held_by() { ask "[.addresses[] | select(.pod.name == \"$1\") | .address] | join(\" \")" address list; }

on_rail0() { kubectl exec "$1" -- ip -4 -o address show dev rail0 | grep -oP 'inet \K[\d.]+'; }

kept() { on "$1" curl --silent 127.0.0.1:7602/metrics | grep -oP "^quorate_agent_kept{reason=\"$2\"} \K.*"; }

preparations() { on "$1" grep -c "^prepare $2-" "$STATE/log"; }

events_of() { kubectl events --for "pod/$1"; }

agents() { k get pods --selector app.kubernetes.io/component=agent --output 'jsonpath={..metadata.uid} {..restartCount}'; }

step "the manual turns it on"
chart install --wait --set 'agent.extraArgs={--reconcile-interval=10s}'
for file in rails.yaml dra.yaml claim.yaml; do manual_file dra.md "$file"; done
manual dra.md 'apply -f rails.yaml'
wait_for_rollout
for n in 1 2 3; do start_dranet "$n"; done
on 3 touch "$STATE/1.4.0"
kubectl create -f - <<<'{"apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": "dranet"}, "spec": {}}'
template one-rail 1

step "a pod is prepared, and its sandbox begins to fail"
on 1 touch "$STATE/fails-stuck"
claim_pod stuck 1 one-rail
within 90 says 'the device is not ready' events_of stuck
failing_since=$SECONDS stuck=$(held_by stuck)
[[ $stuck == 172.16.* ]]

step "a release is lost while the agent is down"
claim_pod lost 2 one-rail
wait_for_pod lost
lost=$(on_rail0 lost) agent=$(on 2 pgrep -x quorate-agent)
on 2 kill -STOP "$agent"
kubectl delete pod lost --timeout 60s
on 2 kill -KILL "$agent"
says 'lost lost-rails' on 2 cat "$STATE/log"
prints "$lost" held_by lost
wait_for_rollout

step "the manual's claim gets addresses with both forms of the request, and gives them back"
kubectl create -f claim.yaml
for n in 2 3; do claim_pod "two-$n" "$n" two-rails; done
for n in 2 3; do wait_for_pod "two-$n"; done
says "$(on_rail0 two-2) " held_by two-2
says claim:default/two-2 quoratectl address list
prints 'null null' ask ".addresses[] | select(.address == \"$(on_rail0 two-3)\") | \"\(.pod.name) \(.claim.name)\"" address list
kubectl delete pod two-{2,3} --timeout 60s
prints 'lost stuck' ask '[.addresses[].pod.name] | sort | join(" ")' address list

step "an unknown profile shows in the pod's event, and new profiles need no restart"
template eight-rails 8
claim_pod eight 2 eight-rails
within 60 says 'there is no profile "rail2"' events_of eight
before=$(agents)
for n in {2..7}; do
  echo "  - {name: rail$n, cidr: 172.$((16 + n)).0.0/16, perNode: {prefix: 28, gatewayIndex: 1}, routes: [{dst: 0.0.0.0/0, table: $((500 + n))}]}" >>rails.yaml
  echo "    rail$n: {pools: [[rail$n]]}" >>dra.yaml
done
manual dra.md 'apply -f rails.yaml'
k get configmap quorate-dra --output yaml | says '8 networks: 0 errors' quorate validate -
kubectl wait --for condition=Ready --timeout 240s pod/eight
prints "$before" agents

step "a pod with eight rails has eight addresses, gateways and routing rules"
prints 8 wc -w < <(held_by eight)
for n in {0..7}; do
  read -r address gateway < <(ask ".addresses[] | select(.pod.name == \"eight\" and .network == \"rail$n\") | \"\(.address) \(.addresses[0].gateway)\"" address list)
  says "inet $address/28" kubectl exec eight -- ip -4 address show dev "rail$n"
  says "from $address lookup $((500 + n))" kubectl exec eight -- ip rule
  says "via $gateway dev rail$n" kubectl exec eight -- ip route get 192.0.2.1 from "$address"
done

step "the agent collects the lost release, and leaves the running pod alone"
within 450 prints '' held_by lost
prints 8 wc -w < <(held_by eight)

step "the pod whose sandbox has failed for ten minutes still has its address"
within 450 prints 1 kept 1 pod-listed
until ((SECONDS > failing_since + 600)); do
  prints "$stuck" held_by stuck
  sleep 10
done
prints 1 preparations 1 stuck
prints "$stuck pod-listed stuck" ask '.leaks[] | "\(.address) \(.reason) \(.pod.name)"' leaks

step "a kubelet that restarts without the API server frees nothing"
cluster signal . kube-apiserver STOP
on 1 touch /run/restart-kubelet
on 1 kill -KILL "$(on 1 pgrep -x kubelet)"
within 60 prints 1 kept 1 pods-unknown
# Not only while its socket is closed: it answers, with an empty list.
within 60 says 'reconciliation: ok' on 1 curl --silent 127.0.0.1:7602/readyz
prints 1 kept 1 pods-unknown
cluster signal . kube-apiserver CONT

step "it prepares the claim again, and the pod starts with its first address"
on 1 rm "$STATE/fails-stuck"
within 180 kubectl wait --for condition=Ready --timeout 0 pod/stuck
(($(preparations 1 stuck) > 1))
prints "$stuck" on_rail0 stuck
within 60 kubectl delete pod stuck eight --ignore-not-found --timeout 60s
within 60 prints 0 ask '.addresses | length' address list
