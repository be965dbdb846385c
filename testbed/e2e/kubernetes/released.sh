# shellcheck shell=bash
# Images of the last release.
# shellcheck source=testbed/e2e/kubernetes/cluster/image.sh
. "$ROOT/testbed/e2e/kubernetes/cluster/image.sh"

# old_image FOLDER VERSION NAME PROGRAM: prints an image with the Debian layer of today's, and two programs of that folder.
old_image() (
  mkdir "old-$3"
  cd "old-$3" || exit
  tar -xf "$DIST/$3"-*.oci.tar
  zcat "$(jq -r '.[0].Layers[0]' manifest.json)" >debian.tar
  tar -C "$1" --transform 's|^|usr/local/bin/|' -chf programs.tar "${@:3}"
  pack_image "$3:$2" '{"Entrypoint": ["/usr/local/bin/'"$3"'"]}' debian.tar programs.tar
)

# import_release FOLDER VERSION
import_release() {
  old_image "$@" quorate-server quoratectl >old-server.tar
  old_image "$@" quorate-agent quorate >old-agent.tar
  cluster import . old-{server,agent}.tar
}
