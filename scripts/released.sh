#!/usr/bin/env bash
# Prints the folder with the binaries of all releases, for tests of old and new binaries together. It has one folder for
# each released commit. If they cannot be had, this says why and fails.
#
# The folder is QUORATE_RELEASED if that is set. Otherwise the archives in ../shared/releases are unpacked into a cache.
set -euo pipefail

COMMITS=(3dfa2c0 879ec7f)
archives="$(dirname "$0")/../../shared/releases"
folder="${QUORATE_RELEASED:-${XDG_CACHE_HOME:-$HOME/.cache}/quorate/released}"

fail() {
  echo "$*" >&2
  exit 1
}

for commit in "${COMMITS[@]}"; do
  if [ -z "${QUORATE_RELEASED:-}" ]; then
    [ -f "$archives/$commit.tar.xz" ] || fail "There is no ../shared/releases/$commit.tar.xz beside this checkout."
    if [ ! -f "$folder/$commit/.complete" ]; then
      mkdir -p "$folder/$commit"
      tar -C "$folder/$commit" -xJf "$archives/$commit.tar.xz"
      touch "$folder/$commit/.complete"
    fi
  fi
  "$folder/$commit/quorate-server" --version >/dev/null ||
    fail "$folder/$commit/quorate-server does not run here. It needs librocksdb7.8 of Debian 12."
done
realpath "$folder"
