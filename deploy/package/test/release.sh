# shellcheck shell=bash
# Runs the `make` targets of a release as the workflow does, then uses the result as an operator does. The registry is
# real, with TLS and a password; GitHub is github.py. release/test.sh runs this in new namespaces, with only loopback.
. deploy/package/test/common.sh
. deploy/package/build/oci.sh

BUILT="$DIST"
PUSHED=localhost:5000/owner
DOWNLOADS="$WORK/github/files"
OTHER=arm64
[ "$ARCH" != arm64 ] || OTHER=amd64
# Variables of the caller's `make` would override those of this test.
unset MAKEFLAGS
export DIST="$WORK/dist" TAG="v$VERSION" REPOSITORY_URL=https://localhost/Owner/quorate REGISTRY=localhost:5000/Owner
export REGISTRY_USER=publisher REGISTRY_PASSWORD=password GH_ENTERPRISE_TOKEN=token GH_CONFIG_DIR="$WORK/gh"
export SSL_CERT_FILE="$WORK/tls.crt"

start_servers() {
  ip link set lo up
  quietly openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost \
    -out "$WORK/tls.crt" -keyout "$WORK/tls.key"
  # The registry accepts only bcrypt.
  perl -e 'print "$ENV{REGISTRY_USER}:", crypt($ENV{REGISTRY_PASSWORD}, q($2b$04$) . "." x 22)' >"$WORK/htpasswd"
  cat >"$WORK/registry.yaml" <<END
version: 0.1
storage: {filesystem: {rootdirectory: $WORK/registry}}
http: {addr: "127.0.0.1:5000", tls: {certificate: $WORK/tls.crt, key: $WORK/tls.key}}
auth: {htpasswd: {realm: test, path: $WORK/htpasswd}}
END
  # It would take our variables REGISTRY_* for its own settings.
  env -i "$(command -v docker-registry)" serve "$WORK/registry.yaml" >"$WORK/registry.log" 2>&1 &
  python3 deploy/package/test/github.py "$WORK/github" "$GH_ENTERPRISE_TOKEN" "$TAG" "$WORK"/tls.{crt,key} 2>"$WORK/github.log" &
  eventually bash -c ': </dev/tcp/127.0.0.1/5000 && : </dev/tcp/127.0.0.1/443'
}

# Writes small files in place of those that `make package` builds on the other architecture. Each program is a text.
make_stand_ins() {
  local ARCH="$OTHER" folder="$DIST/$OTHER" name TOOLS
  TOOLS="$(tools_name)"
  mkdir -p "$folder" "$WORK/$TOOLS"
  echo "$ARCH" | tee "$WORK/$TOOLS"/{LICENSE,quoratectl} >/dev/null
  archive "$WORK" "$TOOLS" | pigz -n >"$folder/$TOOLS.tar.gz"
  for name in "${IMAGES[@]}"; do oci_archive "quorate-$name" '{}' "$folder/$TOOLS.tar.gz" >"$folder/$(image_file "$name")"; done
  for name in "${DEBS[@]}"; do echo "$ARCH" >"$folder/$(deb_file "$name")"; done
  cp "$BUILT/$CHART" "$folder"
  DIST="$folder" dist_files | env -C "$folder" xargs sha256sum >"$folder/SHA256SUMS"
}

# refuses MESSAGE ARGUMENT_OF_MAKE...
refuses() {
  local output
  if output="$(make "${@:2}" 2>&1)"; then die "make ${*:2} succeeds"; fi
  [[ "$output" == *"$1"* ]] || die "make ${*:2}: expected '$1', but got '$output'"
}

# Checks that a release is refused if a file has another version: refuses_version FILE SED_SCRIPT MESSAGE
refuses_version() {
  local copy
  copy="$(mktemp -d -p "$WORK")"
  cp -r --parents Makefile Cargo.toml CHANGELOG.md scripts deploy/{chart,package} "$copy"
  sed -i "$2" "$copy/$1"
  refuses "$3" -C "$copy" release-check
}

# Prints the digest of an image's configuration, which covers its layers: image_id ARCH IMAGE
image_id() { skopeo --tmpdir "$WORK" --override-arch "$1" inspect --config --raw "$2" | sha256; }

# Prints the value of a key in the krew manifest's entry for an architecture: krew_value ARCH KEY
krew_value() { sed -n "/arch: $1}/,/bin:/s/^ *$2: //p" "$DOWNLOADS/quorate.yaml" | tr -d '"'; }

has_package() { jq -e --arg name "$2" 'any(.packages[]; .name == $name)' "$DOWNLOADS/$1-$VERSION.spdx.json" >/dev/null; }

start_servers
make_stand_ins

say "  versions must agree"
quietly make release-check
for target in release-check release publish; do refuses "Use the tag v$VERSION" "$target" TAG="v$VERSION.1"; done
refuses_version deploy/chart/Chart.yaml 's/^version: .*/version: 0.0.1/' "the chart has the version '0.0.1'"
refuses_version deploy/chart/Chart.yaml 's/^appVersion: .*/appVersion: 0.0.1/' "the chart has the appVersion '0.0.1'"
refuses_version CHANGELOG.md 's/^## .*/## Unreleased/' "CHANGELOG.md has no heading"

say "  a release needs both architectures"
refuses "$DIST/$ARCH is missing" release
ln -s "$OTHER" "$DIST/$ARCH"
refuses "is for $OTHER" release
ln -sfn "$BUILT" "$DIST/$ARCH"
quietly make release

say "  nothing is published with a wrong password, token or repository"
refuses "cannot push" publish REGISTRY_PASSWORD=wrong
refuses "Bad credentials" publish GH_ENTERPRISE_TOKEN=wrong
refuses "another tag or repository" publish REPOSITORY_URL=https://localhost/Owner/other
[ ! -e "$WORK/registry" ]
[ ! -e "$WORK/github/release.json" ]

say "  publishing, once"
quietly make publish
refuses "already has the release" publish

say "  each architecture pulls its image, and Helm pulls the chart"
export REGISTRY_AUTH_FILE="$WORK/login.json" HELM_REGISTRY_CONFIG="$WORK/login.json" HELM_CACHE_HOME="$WORK/helm"
quietly skopeo login --username "$REGISTRY_USER" --password "$REGISTRY_PASSWORD" "${PUSHED%/*}"
for image in "${IMAGES[@]}"; do
  name="docker://$PUSHED/quorate-$image:$VERSION"
  expect "index of the $image" "application/vnd.oci.image.index.v1+json linux/amd64 linux/arm64" \
    jq -r '[.mediaType, (.manifests[].platform | "\(.os)/\(.architecture)")] | join(" ")' <(skopeo inspect --raw "$name")
  for architecture in "$ARCH" "$OTHER"; do
    built="$(image_id "$architecture" "oci-archive:$DIST/$architecture/$(image_file "$image")")"
    quietly skopeo --override-arch "$architecture" copy "$name" "dir:$WORK/pulled"
    expect "$image image for $architecture" "$built" image_id "$architecture" "dir:$WORK/pulled"
  done
done
# The command of the release notes, without a cluster.
install="$(jq -r .body "$WORK/github/release.json" | sed -n 's/^helm install/helm template/p')"
bash -c "$install" 2>"$WORK/helm.log" | sed -n 's/^[ -]*image: //p' | tr -d '"' >"$WORK/images"
expect "images of the chart" "$PUSHED/quorate-agent:$VERSION"$'\n'"$PUSHED/quorate-server:$VERSION" sort -u "$WORK/images"

say "  the release has all files, with checksums and bills of materials"
expect "release" "$TAG false" jq -r '"\(.tag_name) \(.draft)"' "$WORK/github/release.json"
diff -r "$DIST/release" "$DOWNLOADS"
env -C "$DOWNLOADS" sha256sum --check --strict --quiet SHA256SUMS
expect "files without a checksum" SHA256SUMS grep -vxFf <(cut -d ' ' -f 3 "$DOWNLOADS/SHA256SUMS") <(ls "$DOWNLOADS")
expect "number of Debian packages" $((2 * ${#DEBS[@]})) grep -c '\.deb$' "$DOWNLOADS/SHA256SUMS"
has_package quorate-crates openraft
has_package "quorate-server-$ARCH" libc6
if grep -lF -e "$WORK" -e quorate-release. "$DOWNLOADS"/*.json; then die "these files name a folder of the build machine"; fi

say "  krew's manifest leads to archives that krew can unpack"
for architecture in "$ARCH" "$OTHER"; do
  uri="$(krew_value "$architecture" uri)"
  file="$DOWNLOADS/${uri#"$REPOSITORY_URL/releases/download/$TAG/"}"
  expect "checksum for $architecture" "$(sha256 <"$file")" krew_value "$architecture" sha256
  # krew refuses links, and its index requires a licence.
  mkdir "$WORK/krew-$architecture"
  tar -C "$WORK/krew-$architecture" -xzf "$file"
  expect "links for $architecture" '' find "$WORK/krew-$architecture" ! -type d \( ! -type f -o -links +1 \)
  [ -s "$WORK/krew-$architecture/LICENSE" ]
done
has_version quoratectl "$WORK/krew-$ARCH/$(krew_value "$ARCH" bin)"
expect "program for $OTHER" "$OTHER" cat "$WORK/krew-$OTHER/$(krew_value "$OTHER" bin)"
