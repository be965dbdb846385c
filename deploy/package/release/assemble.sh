#!/usr/bin/env bash
# `make release`: turns the results of `make package` in dist/amd64 and dist/arm64 into the files of a release, in
# dist/release. It publishes nothing, and needs no network.
# shellcheck source=deploy/package/release/common.sh
. "$(dirname "$0")/common.sh"

krew_file() { echo "kubectl-quorate-$VERSION-linux-$ARCH.tar.gz"; }

# Copies a file that `make package` has built for $ARCH: take FILE [NEW NAME]
take() {
  local name="${2:-$1}"
  [ -f "$DIST/$ARCH/$1" ] || die "$DIST/$ARCH has no $1. Run make package for this version on $ARCH, with all parts"
  # GitHub would replace the ~ in the version of a release candidate, and SHA256SUMS would no longer fit.
  cp "$DIST/$ARCH/$1" "$OUT/${name//\~/.}"
}

# Writes a software bill of materials: sbom SOURCE NAME
sbom() {
  SYFT_CHECK_FOR_APP_UPDATE=false \
    quietly syft scan "$1" --source-name "$2" --source-version "$VERSION" --output "spdx-json=$OUT/$2-$VERSION.spdx.json"
}

add_images() {
  local image file found
  for image in "${IMAGES[@]}"; do
    file="$(released_image "$image" "$ARCH")"
    take "$(image_file "$image")" "$file"
    found="$(skopeo --tmpdir "$WORK" inspect --format '{{.Architecture}}' "oci-archive:$OUT/$file")"
    [ "$found" = "$ARCH" ] || die "the $image image in $DIST/$ARCH is for $found. Run make package on an $ARCH machine"
    sbom "oci-archive:$OUT/$file" "quorate-$image-$ARCH"
  done
}

# krew refuses an archive with a link, such as that of the tools, so it gets one of its own.
add_tools() {
  local tools
  tools="$(tools_name)"
  take "$tools.tar.gz"
  tar -C "$WORK" -xzf "$OUT/$tools.tar.gz"
  archive "$WORK/$tools" LICENSE quoratectl | pigz -n >"$OUT/$(krew_file)"
}

krew_manifest() {
  local ARCH
  cat <<END
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: quorate
spec:
  version: $TAG
  homepage: $REPOSITORY_URL
  shortDescription: Manage Quorate, a replicated IPAM service
  description: |
    Manages the replicas, nodes, pools, addresses, certificates and backups of
    Quorate, which assigns IP addresses in CNI networks.
  platforms:
END
  for ARCH in "${ARCHITECTURES[@]}"; do
    cat <<END
    - selector:
        matchLabels: {os: linux, arch: $ARCH}
      uri: $(download_url "$(krew_file)")
      sha256: "$(sha256 <"$OUT/$(krew_file)")"
      bin: quoratectl
END
  done
}

check_tag
check_repository_url
need skopeo syft pigz

WORK="$(mktemp -d -t quorate-release.XXXXXX)"
trap 'rm -rf "$WORK"' EXIT
# Results wait here, so that a failed run leaves $RELEASE as it was.
OUT="$WORK/out"
mkdir "$OUT"

for ARCH in "${ARCHITECTURES[@]}"; do
  is_intact "$DIST/$ARCH" || die "$DIST/$ARCH is missing or damaged. Copy the folder dist of make package on $ARCH there"
  say "adding the files for $ARCH"
  add_images
  add_tools
  for package in "${DEBS[@]}"; do take "$(deb_file "$package")"; done
done
# The chart is the same on all architectures.
take "$CHART"
sbom file:Cargo.lock quorate-crates
krew_manifest >"$OUT/$KREW_MANIFEST"
(cd "$OUT" && sha256sum -- *) >"$WORK/SHA256SUMS"
mv "$WORK/SHA256SUMS" "$OUT"

rm -rf "$RELEASE"
mv "$OUT" "$RELEASE"
say "$RELEASE has:"
cd "$RELEASE" && du -h --apparent-size -- *
