# pack_image NAME CONFIG LAYER...: prints an image in the format of `docker save`. CONFIG is JSON, and the layers are
# tar files in the current folder.
pack_image() {
  sha256sum "${@:3}" | jq -Rn --argjson config "$2" --arg architecture "$(dpkg --print-architecture)" \
    '{os: "linux", $architecture, $config, rootfs: {type: "layers", diff_ids: ["sha256:" + inputs[:64]]}}' >config.json
  jq -n --arg name "$1" '[{Config: "config.json", RepoTags: [$name], Layers: $ARGS.positional}]' \
    --args "${@:3}" >manifest.json
  tar -cf - manifest.json config.json "${@:3}"
}
