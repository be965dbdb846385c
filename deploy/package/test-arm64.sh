#!/usr/bin/env bash
# `make test-arm64`: builds the plugin and the agent for arm64, and runs them under qemu-user with a replica of this machine.
#
#   QUORATE_BIN_DIR=DIR   use the replica and quoratectl in this folder instead of building them
# shellcheck source=deploy/package/test/common.sh
. "$(dirname "$0")/test/common.sh"

SETUP_LEVEL=arm64
TARGET=aarch64-unknown-linux-gnu
# A folder of its own, because the compiler may be another one.
FOLDER="$(realpath -m "${CARGO_TARGET_DIR:-target}")/arm64"

# Both are static like the plugin of `make plugin`, so that one build serves both. Speed does not matter here.
build() (
  # The compiler of conda-forge, which scripts/setup.sh installs if the usual one lacks the target, may be older than ours.
  [ -d "$(rustc --print target-libdir --target "$TARGET")" ] || PATH="$QUORATE_TOOLS/rust-arm64/bin:$PATH"
  export RUSTFLAGS='-C target-feature=+crt-static --cfg getrandom_backend="linux_getrandom"'
  export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
  export CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0
  cargo build --locked --ignore-rust-version --target "$TARGET" --target-dir "$FOLDER" -p quorate-shim -p quorate-agent
)

[ "$(id -u)" -eq 0 ] || die "the test needs root, for a network namespace. Run it again as root"
need aarch64-linux-gnu-gcc qemu-aarch64 ip jq
[ -n "${QUORATE_BIN_DIR:-}" ] || make --no-print-directory build
build

WORK="$(mktemp -d -t quorate-arm64.XXXXXX)"
export WORK
trap 'rm -rf "$WORK"' EXIT
isolated deploy/package/test/arm64.sh "${QUORATE_BIN_DIR:-${FOLDER%/*}/debug}" "$FOLDER/$TARGET/debug"
say "passed in $SECONDS s"
