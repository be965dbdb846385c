#!/usr/bin/env bash
# Plays DRANET towards a sandbox, as a chained CNI plugin: makes an interface for each device that driver.py has prepared, and
# configures it. It fails while $STATE/fails-POD exists.
set -euo pipefail
STATE=/var/run/dranet PATH=/usr/sbin:/usr/bin:/sbin:/bin
config=$(cat)
[[ $CNI_COMMAND == ADD ]] || exit 0

argument() { grep -oP "K8S_POD_$1=\K[^;]+" <<<"$CNI_ARGS"; }

if [[ -e $STATE/fails-$(argument NAME) ]]; then
  echo '{"cniVersion": "1.0.0", "code": 11, "msg": "the device is not ready"}'
  exit 1
fi
shopt -s nullglob
for device in "$STATE/pods/$(argument UID)"/*; do
  jq -r '.config | .profile as $link | "link add \($link) up type veth peer name \($link)-peer", "link set \($link)-peer up",
    "address add \(.interface.addresses[]) dev \($link)",
    (.routes | sort_by(-(.scope // 0))[]
      | "route replace \(.destination) dev \($link) \(if .gateway then "via \(.gateway)" else "" end) scope \(.scope // 0) table \(.table // 254)"),
    (.rules[] | "rule add from \(.source) priority \(.priority) table \(.table)")' "$device"
done | nsenter --net="$CNI_NETNS" ip -batch - >&2
jq .prevResult <<<"$config"
