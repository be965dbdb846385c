# shellcheck shell=bash disable=SC2034
# Settings and helpers of the scripts in this folder. Sourcing it changes to the root of the repository.
set -euo pipefail
shopt -s inherit_errexit
umask 022
export LC_ALL=C

# Relative paths start from the caller's folder.
[ -z "${DIST:-}" ] || DIST="$(realpath -m "$DIST")"
[ -z "${QUORATE_BIN_DIR:-}" ] || QUORATE_BIN_DIR="$(realpath -m "$QUORATE_BIN_DIR")"
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. scripts/env.sh

say() { printf 'package: %s\n' "$*" >&2; }
die() { say "$*"; exit 1; }

# need PROGRAM...
need() {
  local program
  for program; do
    command -v "$program" >/dev/null || die "$program is missing. Run scripts/setup.sh ${SETUP_LEVEL:-package}, on Debian 12 or later"
  done
}

# need_root WHAT
need_root() { [ "$(id -u)" -eq 0 ] || die "$1 needs root, because it runs programs in a Debian root. Run it again as root"; }

# Runs a program, and shows its output only if it fails.
quietly() {
  local output
  output="$("$@" 2>&1)" || { printf '%s\n' "$output" >&2; return 1; }
}

# Prints the SHA-256 of standard input.
sha256() { openssl dgst -sha256 -r | cut -d ' ' -f 1; }

# Sets PARTS from the command line.
choose_parts() {
  local all=(images debs chart tools) part
  for part; do
    if [[ " ${all[*]} " != *" $part "* ]]; then
      say "usage: $0 [images|debs|chart|tools]... (default: all)"
      exit 2
    fi
  done
  PARTS=("${@:-${all[@]}}")
}

need dpkg openssl
export DIST="${DIST:-$PWD/dist}"
VERSION="$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)"
[ -n "$VERSION" ] || die "Cargo.toml has no version in [workspace.package]"
# For dpkg, 1.0.0~rc1 is older than 1.0.0, but 1.0.0-rc1 is newer.
DEB_VERSION="${VERSION/-/\~}"
# Debian and OCI have the same names for amd64 and arm64.
ARCH="$(dpkg --print-architecture)"

IMAGES=(server agent)
DEBS=(quorate-server quorate-agent quoratectl)
CHART="quorate-$VERSION.tgz"
tools_name() { echo "quorate-tools-$VERSION-linux-$ARCH"; }
TOOLS="$(tools_name)"
image_file() { echo "quorate-$1-$VERSION.oci.tar"; }
deb_file() { echo "${1}_${DEB_VERSION}_$ARCH.deb"; }

# Files get the time of the last commit, so that the same binaries and Debian roots give the same archives.
export SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}"

# Writes a tar archive to standard output: archive FOLDER MEMBER...
archive() { tar -C "$1" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -cf - "${@:2}"; }

# Prints the names of this version's files that exist in $DIST.
dist_files() {
  local name files=("$CHART" "$TOOLS.tar.gz")
  for name in "${IMAGES[@]}"; do files+=("$(image_file "$name")"); done
  for name in "${DEBS[@]}"; do files+=("$(deb_file "$name")"); done
  for name in "${files[@]}"; do [ ! -f "$DIST/$name" ] || echo "$name"; done | sort
}

# Succeeds if the command, which starts the program NAME, reports our version: has_version NAME COMMAND...
has_version() {
  local output
  output="$("${@:2}" --version </dev/null)" || return 1
  [ "${output%%$'\n'*}" = "$1 $VERSION" ] || { say "expected '$1 $VERSION', but got '$output'"; return 1; }
}

# Prints the Debian package of the RocksDB library that a binary is linked with.
rocksdb_package() { readelf -d "$1" | sed -n 's/.*\[librocksdb\.so\.\(.*\)\]/librocksdb\1/p'; }
