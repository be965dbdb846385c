#!/usr/bin/env bash
# Tests chart, images and manifests on a real Kubernetes. Each scenario gets a new cluster from cluster.sh. Needs root.
#
#   test.sh [--quick | SCENARIO...]   The files of scenarios/, without .sh. Default: all. --quick: install
#
#   QUORATE_BIN_DIR=DIR    the binaries to test (required)
#   KEEP=1                 leave the cluster of a failed scenario running
set -euo pipefail

HERE=$(dirname "$(realpath "$0")")
ROOT=$(realpath "$HERE/../../..")
. "$ROOT/scripts/env.sh"
. "$HERE/cluster/wait.sh"

usage() {
  sed -n '2,/^set /s/^# \?//p' "$0" >&2
  exit 2
}

cluster() { "$HERE/cluster.sh" "$1" "$CLUSTER" "${@:2}"; }

# A scenario may start a second cluster in the folder east.
clusters_down() {
  [[ ! -d $CLUSTER/east ]] || "$HERE/cluster.sh" down "$CLUSTER/east"
  cluster down
}

# A bare environment: the caller's QUORATE_ENDPOINTS or HELM_KUBEAPISERVER must not lead a test to another cluster.
in_cluster() {
  cluster run env -i -C "$CLUSTER" PATH="$WORK/bin:$PATH" HOME="$CLUSTER" KUBECONFIG="$CLUSTER/kubeconfig" \
    ROOT="$ROOT" DIST="$DIST" STARTED="$started" QUORATE_RELEASED="$released" \
    timeout --foreground --verbose "$1" bash "$HERE/$2"
}

finish() {
  local status=$?
  if ((status != 0)) && [[ -d $CLUSTER ]]; then
    ((status > 128)) || in_cluster 60 report.sh >&2 || true
    echo "FAILED: $scenario. The logs of Kubernetes are in $CLUSTER/logs" >&2
    [[ -z ${KEEP-} || ! -d $CLUSTER/east ]] || echo "End the second cluster with: $HERE/cluster.sh down $CLUSTER/east" >&2
    [[ -z ${KEEP-} ]] || fail "The cluster still runs. End it with: $HERE/cluster.sh down $CLUSTER"
    clusters_down
    rm -rf "$DIST" "${WORK:?}/bin" "$CLUSTER"/{old-*,node-?/opt}
  else
    rm -rf "$WORK"
  fi
}

not_run=''
case $* in
  '')
    set -- install life reinstall backups enrolment controller status names workloads healing healing-{empty-dir,one-replica,dead-node} dra clusters host-network wrong-image-{helm,kustomize} \
      adoption shared-certificate advice dead-node power-cut{,-one-node}
    if "$ROOT/scripts/released.sh" >/dev/null; then set -- "$@" upgrade; else not_run=upgrade; fi
    ;;
  --quick) set -- install ;;
esac
for scenario; do [[ -f $HERE/scenarios/$scenario.sh ]] || usage; done
[[ -n ${QUORATE_BIN_DIR-} ]] || usage
released=''
[[ " $* " != *" upgrade "* ]] || released=$("$ROOT/scripts/released.sh")

# Not in TMPDIR, which may be below a folder that the nodes replace with their own.
WORK=$(mktemp -d /tmp/quorate-kubernetes.XXXXXX)
CLUSTER=$WORK/cluster
export DIST=$WORK/dist
trap finish EXIT
trap 'exit 130' INT TERM HUP
"$ROOT/deploy/package/build.sh" images chart >/dev/null
install -D -t "$WORK/bin" "$QUORATE_BIN_DIR"/quorate{,ctl}
ln -s quoratectl "$WORK/bin/kubectl-quorate"
# The commands of the manual find the checkout in ../quorate.
ln -s "$ROOT" "$WORK/quorate"

for scenario; do
  echo "$scenario"
  started=$EPOCHSECONDS
  # A scenario can ask for fewer nodes with a line such as `# nodes: 1`.
  cluster up "$(sed -n 's/^# nodes: //p' "$HERE/scenarios/$scenario.sh")"
  cluster import "$DIST"/*.oci.tar
  in_cluster 1200 "scenarios/$scenario.sh"
  clusters_down
  rm -rf "$CLUSTER"
  echo "ok: $scenario, $((EPOCHSECONDS - started)) s"
done
[[ -z $not_run ]] || echo "NOT RUN: $not_run, which needs the binaries of the last release."
