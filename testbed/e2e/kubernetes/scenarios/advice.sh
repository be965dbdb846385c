# shellcheck shell=bash disable=SC2016 # The backticks are those of messages.
# Messages that advise a command of kubectl or helm, and that command. The other advice is in testbed/tests/system/advice.
# shellcheck source=testbed/e2e/kubernetes/steps.sh
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

controller_log() { k logs --tail=-1 --selector app.kubernetes.io/component=controller; }

step "helm install"
chart install

step "a missing CRD comes back with helm upgrade"
kubectl delete crd reservations.ipam.quorate.io --timeout 60s
within 90 says 'their CRD is missing: run `helm upgrade`' controller_log

step "so does a missing Secret for the settings"
kubectl --namespace kube-system delete secret quorate-settings
quoratectl pool create advice --cidr 10.77.0.0/24
within 90 says 'for the settings is missing: run `helm upgrade`' controller_log
chart upgrade
kubectl get reservations
has_settings() { [[ $(kubectl --namespace kube-system get secret quorate-settings -o 'jsonpath={.data}') ]]; }
within 90 has_settings

step "an upgrade without the authority is refused until it is back"
# The files of Kubernetes' own authority have the same names.
mkdir authority
field secret/quorate-ca '.data.tls\.crt' | base64 -d >authority/ca.crt
field secret/quorate-ca '.data.tls\.key' | base64 -d >authority/ca.key
k delete secret quorate-ca
advice=$(refuses 'not in the Secret quorate-ca' chart upgrade | grep -oP '`\Kkubectl [^`]*' | tail -n 1)
(cd authority && eval "$advice")
chart upgrade

step "replicas that are scaled to zero"
k scale statefulset quorate --replicas 0
k delete pods --selector app.kubernetes.io/component=server --grace-period 1 --timeout 90s
refuses '`kubectl scale`' quoratectl member list
k scale statefulset quorate --replicas 3
wait_for_replicas

step "an uninstall that cannot ask the replicas"
k scale statefulset quorate --replicas 0
k delete pods --selector app.kubernetes.io/component=server --grace-period 1 --timeout 90s
refuses 'with --no-hooks' helm uninstall quorate --namespace quorate
helm uninstall quorate --namespace quorate --no-hooks
refuses NotFound k get statefulset quorate
