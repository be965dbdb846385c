#!/usr/bin/env bash
# Prints the folder for tests that run the last release beside this build. The binaries are in a subfolder that is named
# after the release's commit. If they cannot be had, this says why and fails.
#
#   scripts/released.sh           never builds
#   scripts/released.sh --build   first builds the binaries from git, if they are missing
#   scripts/released.sh --chart   prints the release's chart instead, as a .tgz
#
# The folder is QUORATE_RELEASED if that is set. Otherwise it is a cache. If QUORATE_RELEASE_ARCHIVES names a folder
# with the binaries as COMMIT.tar.xz, they are unpacked instead of built.
set -euo pipefail

# Release 0.4.0.
COMMIT=d6c5611
root="$(dirname "$0")/.."
archive="${QUORATE_RELEASE_ARCHIVES:+$QUORATE_RELEASE_ARCHIVES/$COMMIT.tar.xz}"
folder="$(realpath -m "${QUORATE_RELEASED:-${XDG_CACHE_HOME:-$HOME/.cache}/quorate/released}")"
binaries="$folder/$COMMIT"

fail() {
  echo "$*" >&2
  exit 1
}

check_history() {
  git -C "$root" cat-file -e "$COMMIT^{commit}" 2>/dev/null && return
  [ "$(git -C "$root" rev-parse --is-shallow-repository 2>/dev/null)" != true ] ||
    fail "Cannot read the released commit $COMMIT, because this clone is shallow. Run: git fetch --unshallow"
  fail "Cannot read the released commit $COMMIT, because this folder lacks its git history. Use a full clone of the repository."
}

# The build is not optimised, which is the quickest. Like a release it has no debug assertions, and aborts on a panic.
build() {
  local scratch="$folder/build"
  check_history
  echo "Building the released commit $COMMIT, once. This takes some minutes." >&2
  rm -rf "$scratch/source"
  mkdir -p "$scratch/source"
  # New file times keep cargo from reusing what an interrupted build of another commit has left.
  git -C "$root" archive "$COMMIT" | tar -C "$scratch/source" --touch -xf -
  env -C "$scratch/source" -u RUSTC_WORKSPACE_WRAPPER CARGO_TARGET_DIR="$scratch/target" CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_OPT_LEVEL=0 \
    CARGO_PROFILE_DEV_DEBUG=false CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false CARGO_PROFILE_DEV_PANIC=abort \
    cargo build --locked -p quorate-server -p quorate-shim -p quorate-agent -p quorate-ctl >&2
  install -D -s -t "$binaries" "$scratch/target/debug"/{quorate-server,quorate,quorate-agent,quoratectl}
  rm -rf "$scratch"
}

case "$*" in
  '' | --build) ;;
  --chart)
    check_history
    exec git -C "$root" archive --format=tgz --prefix=quorate/ "$COMMIT:deploy/chart"
    ;;
  *) fail "usage: $0 [--build | --chart]" ;;
esac
# shellcheck source=scripts/env.sh
. "$root/scripts/env.sh"

if [ -z "${QUORATE_RELEASED:-}" ] && [ ! -f "$binaries/.complete" ]; then
  if [ -f "$archive" ]; then
    mkdir -p "$binaries"
    tar -C "$binaries" -xJf "$archive"
  elif [ "$*" = --build ]; then
    build
  else
    fail "The binaries of the released commit $COMMIT are missing. \`make test-upgrade\` builds them from git."
  fi
  touch "$binaries/.complete"
fi
[ -f "$binaries/quorate-server" ] || fail "$binaries/quorate-server does not exist. Put the release's binaries into that folder."
"$binaries/quorate-server" --version >/dev/null ||
  fail "$binaries/quorate-server does not run here. It needs the RocksDB that it was built with."
echo "$folder"
