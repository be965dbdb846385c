# shellcheck shell=bash
# Images of earlier releases, and a load for the upgrades from them.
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

# Calls the plugin of node N while the file `adding` exists. The pause only limits the load.
keep_adding() {
  local count=0
  while [[ -e adding ]]; do
    plugin "$1" ADD "load-$((++count))" >>"logs/added-$1.json"
    plugin "$1" DEL "load-$count"
    sleep 0.5
  done
}

start_load() {
  touch adding
  trap 'rm -f adding' EXIT
  adders=()
  for n in 1 2 3; do
    keep_adding "$n" 3>&- &
    adders+=($!)
  done
}

# Fails if a call of the load has failed.
stop_load() {
  rm adding
  for pid in "${adders[@]}"; do wait "$pid" || fail "A call of the plugin failed: $(tail -qn 1 logs/added-?.json)"; done
  step "none of $(jq -s length logs/added-?.json) ADDs failed"
}
