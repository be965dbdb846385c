# shellcheck shell=bash
# The content of the two images. Change it together with deploy/Dockerfile: test/dockerfile.sh compares them.

# build_image TARGET DEBIAN_PACKAGE SETTINGS PROGRAM...
build_image() {
  local name="quorate-$1" folder="$WORK/image-$1" programs=("${@:4}") base program settings
  base="$(debian_root "$1" ${2:+"--include=$2"})"
  install -D -t "$folder/layer/usr/local/bin" "${programs[@]/#/$BIN/}"
  archive "$folder/layer" usr | pigz -n >"$folder/layer.tar.gz"

  unpack "$folder/root" "$base" "$folder/layer.tar.gz"
  for program in "${programs[@]}"; do
    has_version "$program" env -i "$(command -v chroot)" "$folder/root" "/usr/local/bin/$program" ||
      die "$program does not run in the image, which is $(os_release "$folder/root" PRETTY_NAME)." \
        "Build it with the libraries of that release only, or use deploy/Dockerfile"
  done

  settings="$(jq --arg name "$name" --arg version "$VERSION" '. + {
    Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
    Entrypoint: ["/usr/local/bin/" + $name],
    Labels: {title: $name, $version, licenses: "Apache-2.0"} | with_entries(.key |= "org.opencontainers.image." + .)
  }' <<<"$3")"
  oci_archive "$name" "$settings" "$base" "$folder/layer.tar.gz" >"$OUT/$(image_file "$1")"
}

build_images() {
  build_image server "ca-certificates,$(rocksdb_package "$BIN/quorate-server")" \
    '{"User": "65532:65532", "ExposedPorts": {"7600/tcp": {}, "7601/tcp": {}}}' quorate-server quoratectl
  build_image agent '' '{}' quorate-agent quorate
  grep -q "^FROM debian:$(os_release / VERSION_ID)-slim " deploy/Dockerfile ||
    say "note: the images are based on $(os_release / PRETTY_NAME) like this machine. deploy/Dockerfile uses another release"
}
