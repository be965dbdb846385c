#!/usr/bin/env bash
# Prints the folder with the binaries of all releases, for tests of old and new binaries together. It has one folder for
# each released commit. If they cannot be had, this says why and fails.
#
#   scripts/released.sh                       never builds
#   scripts/released.sh --build [COMMIT]...   first builds those that are missing from git (default: all releases)
#   scripts/released.sh --manifests           prints the manifests of 0.1.0 instead; needs kubectl
#   scripts/released.sh --chart COMMIT        prints the chart of that release instead, as a .tgz
#
# The folder is QUORATE_RELEASED if that is set. Otherwise it is a cache. If QUORATE_RELEASE_ARCHIVES names a folder
# with the binaries as COMMIT.tar.xz, they are unpacked instead of built.
set -euo pipefail

COMMITS=(3dfa2c0 879ec7f e03c63c)
root="$(dirname "$0")/.."
archives="${QUORATE_RELEASE_ARCHIVES:-}"
folder="$(realpath -m "${QUORATE_RELEASED:-${XDG_CACHE_HOME:-$HOME/.cache}/quorate/released}")"
# The releases share it, so that common dependencies are compiled once.
scratch="$folder/build"

fail() {
  echo "$*" >&2
  exit 1
}

is_cached() { [ -f "$folder/$1/.complete" ]; }

check_history() {
  git -C "$root" cat-file -e "$1^{commit}" 2>/dev/null && return
  [ "$(git -C "$root" rev-parse --is-shallow-repository 2>/dev/null)" != true ] ||
    fail "Cannot read the released commit $1, because this clone is shallow. Run: git fetch --unshallow"
  fail "Cannot read the released commit $1, because this folder lacks its git history. Use a full clone of the repository."
}

# The build is not optimised, which is the quickest. Like a release it has no debug assertions, and aborts on a panic.
build() {
  echo "Building the released commit $1, once. This takes some minutes." >&2
  rm -rf "$scratch/source"
  mkdir -p "$scratch/source"
  # New file times keep cargo from reusing what it built from another commit.
  git -C "$root" archive "$1" | tar -C "$scratch/source" --touch -xf -
  env -C "$scratch/source" -u RUSTC_WORKSPACE_WRAPPER CARGO_TARGET_DIR="$scratch/target" CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_OPT_LEVEL=0 \
    CARGO_PROFILE_DEV_DEBUG=false CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false CARGO_PROFILE_DEV_PANIC=abort \
    cargo build --locked -p quorate-server -p quorate-shim -p quorate-agent -p quorate-ctl >&2
  install -s -t "$folder/$1" "$scratch/target/debug"/{quorate-server,quorate,quorate-agent,quoratectl}
}

add_to_cache() {
  if [ -n "$archives" ] && [ -f "$archives/$1.tar.xz" ]; then
    mkdir -p "$folder/$1"
    tar -C "$folder/$1" -xJf "$archives/$1.tar.xz"
  elif [ -n "$may_build" ]; then
    check_history "$1"
    mkdir -p "$folder/$1"
    build "$1"
  else
    fail "The binaries of the released commit $1 are missing. \`make test-upgrade\` builds them from git."
  fi
  touch "$folder/$1/.complete"
}

if [ "${1:-}" = --manifests ]; then
  check_history "${COMMITS[0]}"
  base="$(mktemp -d)"
  trap 'rm -rf "$base"' EXIT
  git -C "$root" archive "${COMMITS[0]}:deploy/kustomize/base" | tar -C "$base" -xf -
  kubectl kustomize "$base"
  exit
fi

if [ "${1:-}" = --chart ]; then
  check_history "$2"
  exec git -C "$root" archive --format=tgz --prefix=quorate/ "$2:deploy/chart"
fi

may_build=
wanted=("${COMMITS[@]}")
if [ $# -gt 0 ]; then
  [ "$1" = --build ] || fail "usage: $0 [--build [COMMIT]... | --manifests | --chart COMMIT]"
  may_build=1
  [ $# -eq 1 ] || wanted=("${@:2}")
fi
# shellcheck source=scripts/env.sh
. "$root/scripts/env.sh"

for commit in "${wanted[@]}"; do
  [[ " ${COMMITS[*]} " == *" $commit "* ]] || fail "$commit is not a released commit. These are: ${COMMITS[*]}"
  if [ -z "${QUORATE_RELEASED:-}" ] && ! is_cached "$commit"; then
    add_to_cache "$commit"
    [ "$commit" != "${COMMITS[-1]}" ] || rm -rf "$scratch"
  fi
  "$folder/$commit/quorate-server" --version >/dev/null ||
    fail "$folder/$commit/quorate-server does not run here. It needs the RocksDB that it was built with."
done
echo "$folder"
