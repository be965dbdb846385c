#!/bin/sh
# Plays kubectl for `quoratectl takeover`, with the objects in the file objects.json of the current folder.
# A file before-json-patch is a shell script that runs before each JSON patch.
# With a file old-crds, it has the CRDs of whereabouts 0.5 to 0.7.0. With a file read-only, it refuses every write.
set -eu
refuse() { echo "$1" >&2 && exit 1; }
change() { jq "$@" objects.json >objects.new && mv objects.new objects.json; }
check() {
  [ ! -e read-only ] || refuse Forbidden
  [ -e old-crds ] || return 0
  case "$1" in *'"ifname"'*) refuse 'unknown field "ifname"' ;; esac
  echo "$1" | jq -e 'all(.items[]?.spec | select(.podref); .containerid)' >/dev/null || refuse 'containerid: Required'
}
case "$*" in *--dry-run=server) change() { :; } ;; esac
case "$1" in
  get) cat objects.json ;;
  patch)
    check "$9"
    [ "$7" = merge ] || [ ! -e before-json-patch ] || . ./before-json-patch
    change --arg name "$3" --argjson patch "$9" '
      def operate($one): ($one.path | split("/")[1:]) as $path
        | if $one.op == "add" then setpath($path; $one.value)
          elif getpath($path) == $one.value then . else error("the test failed") end;
      def patch: if $patch | type == "array" then reduce $patch[] as $one (.; operate($one)) else . * $patch end;
      (.items[] | select(.metadata.name == $name)) |= (patch | .metadata.resourceVersion += "1")'
    ;;
  create | replace)
    new="$(cat)"
    check "$new"
    change --argjson new "$new" '.items |= ($new.items + . | unique_by([.kind, .metadata.name]))'
    ;;
  *) exit 1 ;;
esac
