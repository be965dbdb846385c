#!/usr/bin/env bash
# Records what this build decides, for every later build to replay (docs/develop/testing.md#recordings).
# Run it once for a release with a new cluster version: scripts/record.sh RELEASE
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/env.sh
. scripts/env.sh

folder="server/state/tests/recordings/${1:?usage: $0 RELEASE}"
[ ! -e "$folder" ] || { echo "$folder exists, and the recordings of a release never change" >&2; exit 1; }
scratch="$(mktemp -d)"
trap 'rm -rf "$scratch"' EXIT
export QUORATE_RECORD="$scratch"

# run SEQUENCES TEST
run() { PROPTEST_CASES="$1" cargo test --quiet --workspace --locked --test state -- "$2"; }

run 1 scenarios_answer_as_written
run 500 determinism_replicas_agree
run 100 cool_down_forced_reuse
run 100 the_objects_of_one_cluster
run 200 g1_recovering_what_lives
run 150 g1_what_lives_is_never_given_again_after
run 100 g5_twins
run 200 g13_watchful_no_add
run 300 g14_guest_also_while
run 300 g16_limited_a_subnet_with_pods
run 50 g16_limited_a_subnet_keeps_a_gateway
run 400 g17_no_unrelated_pod
run 200 answers_to_probes_agree
run 200 limits_and_subnets_agree
run 150 addresses_of_another_plugin_are_safe
run 100 certificates_agree_with_the_model

mkdir -p "$folder"
xz -9e "$scratch"/*
mv "$scratch"/* "$folder"
