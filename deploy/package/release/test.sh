#!/usr/bin/env bash
# `make release-test`: makes a release of what `make package` has built, and publishes it without leaving this machine.
#
#   DIST=DIR    read from this folder instead of dist/
# shellcheck source=deploy/package/test/common.sh
. "$(dirname "$0")/../test/common.sh"

SETUP_LEVEL=release
[ "$(id -u)" -eq 0 ] || die "the test of a release needs root, for a network namespace. Run it again as root"
need docker-registry python3 perl skopeo helm jq ip
[ -f "$DIST/SHA256SUMS" ] || die "$DIST has no SHA256SUMS. Run make package first"
WORK="$(mktemp -d -t quorate-release-test.XXXXXX)"
export WORK
trap 'rm -rf "$WORK"' EXIT

isolated deploy/package/test/release.sh
say "passed in $SECONDS s"
