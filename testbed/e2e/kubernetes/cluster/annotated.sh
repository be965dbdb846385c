#!/usr/bin/env bash
# In place of Multus, a CNI plugin that adds the network blue as the pod's annotation says: with the interface name and the
# cni-args of its first entry. containerd passes the annotations.
set -euo pipefail
[[ $CNI_COMMAND != VERSION ]] || exec /opt/cni/bin/macvlan

config=$(cat)
entry=$(jq '.runtimeConfig["io.kubernetes.cri.pod-annotations"]["k8s.v1.cni.cncf.io/networks"] // "[{}]" | fromjson[0]' <<<"$config")
CNI_IFNAME=$(jq -r '.interface // env.CNI_IFNAME' <<<"$entry")
export CNI_IFNAME
jq --argjson entry "$entry" 'del(.capabilities, .runtimeConfig) + {type: "macvlan", args: {cni: ($entry["cni-args"] // {})}}' \
  <<<"$config" | /opt/cni/bin/macvlan
