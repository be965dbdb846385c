# shellcheck shell=bash
# Imports the images into a containerd of its own, and checks what it unpacks. test.sh runs this in new namespaces.
. deploy/package/test/common.sh
. deploy/package/test/dockerfile.sh

export CONTAINERD_ADDRESS=/run/containerd/containerd.sock
cat >/run/containerd.toml <<TOML
version = 2
root = "/run/images"
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
TOML
containerd --config /run/containerd.toml >"$WORK/containerd.log" 2>&1 &
eventually test -S "$CONTAINERD_ADDRESS"
manual import | quietly env -C "$DIST" bash -e

# Fails if a root has settings of the machine that made it.
check_anonymous() {
  local mirrors
  expect "settings of the build machine" '' \
    find "$1"/etc "$1"/var/{lib,cache}/apt "$1"/{root,tmp} -type f -size +0 -regextype egrep \
    -regex '.*/(hostname|hosts|resolv\.conf|machine-id|sources\.list.*|auth\.conf.*|apt\.conf\.d/99.*|lists/.*|.*\.(bin|deb))'
  mirrors="$(debian_sources "$(os_release / VERSION_CODENAME)" | cut -d ' ' -f 2 | sed 's|/$||')"
  ! grep -rlF -e "${mirrors:-::Proxy}" -e ::Proxy "$1"/{etc,var/log} || die "these files name a mirror or proxy of apt"
}

for target in "${IMAGES[@]}"; do
  file="$DIST/$(image_file "$target")" name="quorate-$target:$VERSION" root="/run/$target"
  mkdir "$root"
  quietly ctr -n k8s.io images mount --rw "docker.io/library/$name" "$root"
  check_anonymous "$root"

  # This reads manifest.json and checks the digests of the layers, as `docker load` does.
  quietly skopeo --tmpdir /run copy "docker-archive:$file:$name" "dir:$root.docker"
  skopeo --tmpdir /run inspect --config --raw "oci-archive:$file" >"$root.json"
  expect "configuration for docker load" "sha256:$(sha256 <"$root.json")" jq -r .config.digest "$root.docker/manifest.json"
  expect "version label" "$VERSION" jq -r '.config.Labels["org.opencontainers.image.version"]' "$root.json"
  compare_with_dockerfile "$target" "$root.json" "$root"

  for program in "$root"/usr/local/bin/*; do
    has_version "${program##*/}" chroot --userspec="$(jq -r '.config.User // 0' "$root.json")" "$root" "${program#"$root"}"
  done
done
