# shellcheck shell=bash
# The whole site loses its power, and no command follows.
# shellcheck source=testbed/e2e/kubernetes/healing.sh
. "$ROOT/testbed/e2e/kubernetes/healing.sh"

step "helm install, and a StatefulSet"
chart install --wait
survives_power_cut
wait_for_replicas
