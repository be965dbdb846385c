#!/bin/sh
# Plays kubectl for `quoratectl takeover`, with the objects in the file objects.json of the current folder.
set -eu
change() { jq "$@" objects.json >objects.new && mv objects.new objects.json; }
case "$1" in
  get) cat objects.json ;;
  patch)
    change --arg name "$3" --argjson patch "$9" \
      '(.items[] | select(.metadata.name == $name)) |= (. * $patch | .metadata.resourceVersion += "1")'
    ;;
  create | replace)
    change --argjson new "$(cat)" '.items |= ($new.items + . | unique_by([.kind, .metadata.name]))'
    ;;
  *) exit 1 ;;
esac
