#!/usr/bin/env bash
# `make check-all`: runs each check that the gate leaves out, or only these targets of the Makefile. It goes on after a
# failure, and ends with a line for each.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

# `package` makes the release build and the static plugin, and the two after it test what it has made.
[ $# -gt 0 ] || set -- verify test-long validate-deploy test-upgrade takeover e2e e2e-vlans jepsen jepsen-planted \
  sim sim-planted fuzz instructions package package-test release-test test-arm64

status=0 results=()
for target; do
  printf '\n== make %s\n' "$target"
  started=$SECONDS result=ok
  make --no-print-directory "$target" ARGS= || result=FAILED status=1
  results+=("$(printf '%-16s %-6s %5d s' "$target" "$result" "$((SECONDS - started))")")
done
printf '\n'
printf '%s\n' "${results[@]}"
exit "$status"
