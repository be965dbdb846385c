# shellcheck shell=bash
# Writes image archives: an OCI image layout, plus the manifest.json that `docker load` needs before version 25.

# Stores standard input in a layout, and prints its descriptor: oci_blob LAYOUT TYPE
oci_blob() {
  local digest
  digest="$(tee "$1/blob" | sha256)"
  jq -n --arg type "application/vnd.oci.image.$2" --arg digest "sha256:$digest" --argjson size "$(stat -c %s "$1/blob")" \
    '{mediaType: $type, $digest, $size}'
  mv "$1/blob" "$1/blobs/sha256/$digest"
}

# Writes an archive to standard output. SETTINGS is JSON, layers are .tar.gz files: oci_archive NAME SETTINGS LAYER...
oci_archive() {
  local name="$1" settings="$2" layout layer layers='' ids=() config manifest
  layout="$(mktemp -d -p "$WORK")"
  mkdir -p "$layout/blobs/sha256"
  for layer in "${@:3}"; do
    layers+="$(oci_blob "$layout" layer.v1.tar+gzip <"$layer")"
    ids+=("sha256:$(pigz -d <"$layer" | sha256)")
  done
  config="$(jq -c --arg architecture "$ARCH" '(env.SOURCE_DATE_EPOCH | tonumber | todate) as $created | {
      $created, $architecture, os: "linux", config: .,
      rootfs: {type: "layers", diff_ids: $ARGS.positional},
      history: $ARGS.positional | map({$created, created_by: "make package"})
    }' --args "${ids[@]}" <<<"$settings" | oci_blob "$layout" config.v1+json)"
  manifest="$(jq -cs --argjson config "$config" \
    '{schemaVersion: 2, mediaType: "application/vnd.oci.image.manifest.v1+json", $config, layers: .}' <<<"$layers")"

  # containerd finds a pod's `image: quorate-server:VERSION` only under the full form of this name.
  oci_blob "$layout" manifest.v1+json <<<"$manifest" |
    jq -c --arg name "docker.io/library/$name:$VERSION" --arg tag "$VERSION" --arg architecture "$ARCH" '{
      schemaVersion: 2, mediaType: "application/vnd.oci.image.index.v1+json",
      manifests: [. + {
        platform: {$architecture, os: "linux"},
        annotations: {"io.containerd.image.name": $name, "org.opencontainers.image.ref.name": $tag}
      }]
    }' >"$layout/index.json"
  jq -c --arg name "$name:$VERSION" 'def file: "blobs/" + (.digest | sub(":"; "/"));
    [{Config: .config | file, RepoTags: [$name], Layers: .layers | map(file)}]' <<<"$manifest" >"$layout/manifest.json"
  echo '{"imageLayoutVersion":"1.0.0"}' >"$layout/oci-layout"
  archive "$layout" oci-layout index.json manifest.json blobs
}
