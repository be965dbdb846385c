#!/usr/bin/env bash
# `make fuzz`: runs these targets of testbed/fuzz, or all of them, for TIME seconds each.
#
# An input that crashes its target, or needs too much time or memory, is saved among the target's inputs. `make test` runs it.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/env.sh
. scripts/env.sh

inputs=testbed/fuzz/inputs
[ $# -gt 0 ] || set -- "$inputs"/*
set -- "${@##*/}"
for target; do
  [ -d "$inputs/$target" ] || { echo "$target is no target: name a folder of $inputs" >&2 && exit 2; }
done

# With `--target`, build scripts do not get these flags, which only a program with the fuzzer can link.
host="$(rustc -vV | sed -n 's/^host: //p')"
coverage=(-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-{level=4,inline-8bit-counters,pc-table,trace-compares})
RUSTFLAGS="${coverage[*]}" cargo build --locked --profile fuzz --target "$host" -p quorate-fuzz --features fuzzer

export built="${CARGO_TARGET_DIR:-target}/$host/fuzz" inputs
fuzz() {
  local log="$built/$1.log"
  mkdir -p "$built/corpus/$1"
  # The fuzzer looks at its memory once a second. The second limit also stops what grows faster.
  ulimit -d $((2 << 20))
  if QUORATE_FUZZ="$1" "$built/quorate-fuzz" -max_total_time="${TIME:-180}" -max_len=20000 -timeout=10 -rss_limit_mb=512 \
    -close_fd_mask=3 -artifact_prefix="$inputs/$1/" "$built/corpus/$1" "$inputs/$1" 2>"$log"; then
    echo "$1: ok. $(tail -n 1 "$log")"
  else
    echo "$1: FAILED. $(grep -o "$inputs/$1/[a-z]*-.*" "$log" | tail -n 1) has the input, and $log the fuzzer's output"
    return 1
  fi
}
export -f fuzz
# shellcheck disable=SC2016 # The inner shell expands it.
printf '%s\n' "$@" | xargs -P "$(nproc)" -n 1 bash -c 'fuzz "$1"' -
