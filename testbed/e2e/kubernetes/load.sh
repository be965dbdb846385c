# shellcheck shell=bash
# A load of ADDs and DELs on all three nodes, for changes during which no call may fail.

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
