# shellcheck shell=bash disable=SC2034
# Settings and checks of the scripts that make a release. docs/develop/release.md describes their variables.
# shellcheck source=deploy/package/common.sh
. "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

SETUP_LEVEL=release
ARCHITECTURES=(amd64 arm64)
RELEASE="$DIST/release"
# krew requires that the file has the name of the plugin.
KREW_MANIFEST=quorate.yaml

# The name of an image archive in a release. It fits the manual's pattern for importing images: released_image NAME ARCH
released_image() { image_file "$1-$2"; }

# Fails unless TAG, Cargo.toml, the chart and the changelog have the same version.
check_tag() {
  local key found
  [ "${TAG:-}" = "v$VERSION" ] ||
    die "TAG is '${TAG:-}', but Cargo.toml has the version $VERSION. Use the tag v$VERSION, or change the version first"
  for key in version appVersion; do
    found="$(sed -n "s/^$key: //p" deploy/chart/Chart.yaml)"
    [ "$found" = "$VERSION" ] ||
      die "the chart has the $key '$found', but Cargo.toml has $VERSION. Correct deploy/chart/Chart.yaml"
  done
  grep -qxF "## $VERSION" CHANGELOG.md || die "CHANGELOG.md has no heading '## $VERSION'. Describe the release there"
}

check_repository_url() {
  [[ "${REPOSITORY_URL:-}" =~ ^https://[A-Za-z0-9.:-]+(/[A-Za-z0-9._-]+){2}$ ]] ||
    die "REPOSITORY_URL is '${REPOSITORY_URL:-}'. Set it to the repository on GitHub, as https://HOST/OWNER/NAME"
}

# Prints the address from which a file of the release can be downloaded.
download_url() { echo "$REPOSITORY_URL/releases/download/$TAG/$1"; }

# Succeeds if the files in a folder match its SHA256SUMS.
is_intact() { [ -f "$1/SHA256SUMS" ] && env -C "$1" sha256sum --check --strict --quiet SHA256SUMS >&2; }
