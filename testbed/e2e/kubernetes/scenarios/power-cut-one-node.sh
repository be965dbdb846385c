# shellcheck shell=bash
# The only node loses its power, and no command follows.
# nodes: 1
# shellcheck source=testbed/e2e/kubernetes/healing.sh
. "$ROOT/testbed/e2e/kubernetes/healing.sh"

step "the manual's install on one node, and a StatefulSet"
kubectl delete storageclass --all
manual install.md server.replicas=1
survives_power_cut
