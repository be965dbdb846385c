#!/usr/bin/env bash
# `make test`: runs `cargo test` with these arguments. Tests that need the files of ../shared are marked as ignored. They
# run too if the files are there, and otherwise the last lines say that they did not.
set -euo pipefail
cd "$(dirname "$0")/.."

[[ " $* " == *" -- "* ]] || set -- "$@" --
if released="$(scripts/released.sh 2>&1)"; then
  # The skipped test is that of `make takeover`.
  QUORATE_RELEASED="$released" cargo test --workspace --locked "$@" --include-ignored --skip ten_thousand_addresses_move
elif [ -n "${QUORATE_RELEASED:-}" ]; then
  echo "QUORATE_RELEASED is set, but: $released" >&2
  exit 1
else
  cargo test --workspace --locked "$@"
  printf 'NOT RUN: the tests that need ../shared, such as those of released binaries. They are listed as ignored.\n%s\n' "$released"
fi
