#!/usr/bin/env bash
# Tests the files that build.sh made, and the commands of docs/operate/packages.md that have a `package test` comment.
#
#   deploy/package/test.sh [images|debs|chart|tools]...    default: all. Images and Debian packages need root
#
#   DIST=DIR    read from this folder instead of dist/
# shellcheck source=deploy/package/test/common.sh
. "$(dirname "$0")/test/common.sh"

test_images() {
  need_root "testing the images"
  need containerd ctr skopeo jq pigz
  isolated deploy/package/test/images.sh
}

test_debs() {
  need_root "testing the Debian packages"
  need systemd-nspawn dpkg-scanpackages ip jq
  local package root hierarchy
  for package in "${DEBS[@]}"; do
    expect "version of $package" "$DEB_VERSION" dpkg-deb --field "$DIST/$(deb_file "$package")" Version
  done
  # RocksDB is only in a local repository, so apt installs it only if the package depends on it.
  dpkg-deb --extract "$DIST/$(deb_file quorate-server)" "$WORK/server"
  package="$(rocksdb_package "$WORK/server/usr/bin/quorate-server")"
  # shellcheck disable=SC2016
  root="$(debian_root machine --include=systemd --customize-hook='mkdir -p "$1/srv/debs/partial" && cd "$1/srv/debs" &&
    APT_CONFIG="$MMDEBSTRAP_APT_CONFIG" apt-get install -y --download-only -o Dir::Cache::Archives="$PWD" '"$package"' &&
    dpkg-scanpackages . >Packages')"
  hierarchy="$(findmnt --first-only -n -t cgroup2 -o TARGET)" || die "systemd needs cgroup v2, which is not mounted"
  CGROUP="$(mktemp -d -p "$hierarchy$(sed -n 's/^0:://p' /proc/self/cgroup)" quorate-package.XXXXXX)"
  isolated deploy/package/test/debs.sh "$root" "$hierarchy" "${CGROUP#"$hierarchy"}"
}

test_chart() {
  need helm
  local key
  helm show chart "$DIST/$CHART" >"$WORK/Chart.yaml"
  for key in version appVersion; do expect "$key of the chart" "$VERSION" sed -n "s/^$key: //p" "$WORK/Chart.yaml"; done
  helm template quorate "$DIST/$CHART" --namespace quorate | sed -n 's/^[ -]*image: //p' | tr -d '"' >"$WORK/chart-images"
  expect "images of the chart" "quorate-agent:$VERSION"$'\n'"quorate-server:$VERSION" sort -u "$WORK/chart-images"
}

test_tools() {
  tar -C "$WORK" -xzf "$DIST/$TOOLS.tar.gz"
  has_version quorate "$WORK/$TOOLS/quorate"
  has_version quoratectl "$WORK/$TOOLS/quoratectl"
  has_version quoratectl "$WORK/$TOOLS/kubectl-quorate"
}

clean_up() {
  # After an interruption, the kernel needs a moment to end the machines.
  [ -z "$CGROUP" ] || eventually find "$CGROUP" -depth -type d -delete
  rm -rf "$WORK"
}

choose_parts "$@"
[ -f "$DIST/SHA256SUMS" ] || die "$DIST has no SHA256SUMS. Run make package first"
CGROUP=
WORK="$(mktemp -d -t quorate-package-test.XXXXXX)"
export WORK
trap clean_up EXIT

say "testing the checksums"
env -C "$DIST" sha256sum --check --strict --quiet SHA256SUMS
expect "files in SHA256SUMS" "$(dist_files)" cut -d ' ' -f 3 "$DIST/SHA256SUMS"
for part in "${PARTS[@]}"; do
  say "testing the $part"
  "test_$part"
done
say "passed in $SECONDS s"
