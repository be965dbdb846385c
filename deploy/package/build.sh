#!/usr/bin/env bash
# `make package`: makes everything that can be installed. docs/operate/packages.md describes the files.
#
#   deploy/package/build.sh [images|debs|chart|tools]...    default: all. The images need root
#
#   DIST=DIR              write to this folder instead of dist/
#   QUORATE_BIN_DIR=DIR   pack existing binaries instead of making a release build
# shellcheck source=deploy/package/common.sh
. "$(dirname "$0")/common.sh"
. deploy/package/debian-root.sh
. deploy/package/build/binaries.sh
. deploy/package/build/oci.sh
. deploy/package/build/images.sh
. deploy/package/build/debs.sh

build_chart() {
  quietly helm package deploy/chart --destination "$OUT"
  [ -f "$OUT/$CHART" ] || die "the chart does not have the version $VERSION of Cargo.toml. Correct deploy/chart/Chart.yaml"
}

build_tools() {
  install -D -t "$WORK/$TOOLS" "$BIN/quorate" "$BIN/quoratectl"
  install -m 644 -t "$WORK/$TOOLS" LICENSE
  ln -sf quoratectl "$WORK/$TOOLS/kubectl-quorate"
  archive "$WORK" "$TOOLS" | pigz -n >"$OUT/$TOOLS.tar.gz"
}

choose_parts "$@"
# Check this first, because a release build takes long.
for part in "${PARTS[@]}"; do
  case "$part" in
    images) need_root "making the images"; need mmdebstrap pigz jq ;;
    debs) need dpkg-shlibdeps ;;
    chart) need helm ;;
    tools) need pigz ;;
  esac
done

WORK="$(mktemp -d -t quorate-package.XXXXXX)"
trap 'rm -rf "$WORK"' EXIT
BIN="$WORK/bin"
# Results wait here, so that a failed run leaves $DIST as it was.
OUT="$WORK/out"
mkdir -p "$BIN" "$OUT" "$DIST"

[ "${PARTS[*]}" = chart ] || collect_binaries
for part in "${PARTS[@]}"; do
  say "making the $part"
  "build_$part"
done

mv "$OUT"/* "$DIST"
cd "$DIST" || exit
dist_files | xargs sha256sum >SHA256SUMS
say "$DIST has:"
dist_files | xargs du -h --apparent-size SHA256SUMS
