#!/usr/bin/env bash
# `make test`: runs the tests, with these arguments for cargo. It uses cargo-nextest if that is installed, which runs the
# tests of all crates side by side.
#
# A test that needs more than this checkout says so with `#[ignore = "needs …"]`. It runs if that is there, and is reported
# as skipped otherwise.
set -euo pipefail
cd "$(dirname "$0")/.."

skipped=() notes=()
# Skips the tests that are ignored for this reason: skip REASON [REMEDY]
skip() {
  local names name
  mapfile -t names < <(grep -rhFA1 --include='*.rs' --exclude-dir=target "#[ignore = \"$1\"]" . | sed -nE 's/.*fn (\w+).*/\1/p')
  for name in "${names[@]}"; do skipped+=(--skip "$name"); done
  [ $# -eq 1 ] || notes+=("SKIPPED: ${#names[@]} tests, each of which $1. $2")
}

skip "another test runs it as a child process"
skip "takes minutes: \`make takeover\`"
[ -n "${LONG:-}" ] || skip "takes long" "\`make test-long\` runs them."
if ! type -P kube-apiserver etcd kubectl helm >/dev/null; then
  for reason in "needs Kubernetes"{,", and takes long"}; do
    skip "$reason" "scripts/setup.sh kubernetes installs it."
  done
elif [ -z "${LONG:-}" ]; then
  skip "needs Kubernetes, and takes long" "\`make test-long\` runs them."
fi
[ "$(id -u)" -eq 0 ] || skip "needs root" "Run them as root."
[ -f "${QUORATE_REAL_CLUSTER:-}" ] ||
  skip "needs the files of a real cluster" "They are not part of this repository: set QUORATE_REAL_CLUSTER to their archive."
# A machine without the binaries of the last release builds them from git, once. If it cannot, the next call says why.
scripts/released.sh --build >/dev/null || true
if released="$(scripts/released.sh 2>&1)"; then
  export QUORATE_RELEASED="$released"
elif [ -n "${QUORATE_RELEASED:-}" ]; then
  echo "QUORATE_RELEASED is set, but: $released" >&2
  exit 1
else
  skip "needs the released binaries" "$released"
fi
trap '[ ${#notes[@]} -eq 0 ] || printf "%s\n" "${notes[@]}"' EXIT

runner=(test)
! command -v cargo-nextest >/dev/null || runner=(nextest run)
[[ " $* " == *" -- "* ]] || set -- "$@" --
ignored=(--include-ignored)
[[ " $* " != *" --ignored "* ]] || ignored=()
cargo "${runner[@]}" --workspace --locked --no-fail-fast "$@" "${ignored[@]}" "${skipped[@]}"
# nextest leaves out the examples in documentation.
[ "${runner[0]} $*" != "nextest --" ] || cargo test --quiet --workspace --locked --doc
