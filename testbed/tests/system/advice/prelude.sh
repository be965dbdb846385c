# shellcheck shell=bash
# Comes before each script of cases.yaml. The arguments are quoratectl and the flags with which it reaches the cluster.
exec 2>&1
CTL=("$@")

quoratectl() { "${CTL[@]}" "$@"; }

# cni VERB POD KEYS [ADDRESS]: calls the plugin of node local/a, with these keys of `ipam`.
cni() {
  echo "{\"cniVersion\": \"1.0.0\", \"name\": \"blue\", \"type\": \"macvlan\",
    \"ipam\": {\"type\": \"quorate\", \"nodeFile\": \"$PWD/a/node.json\", $3}}" |
    CNI_COMMAND=$1 CNI_CONTAINERID=$2 CNI_IFNAME=net1 CNI_NETNS=/run/netns/$2 CNI_PATH=/none \
      CNI_ARGS="IgnoreUnknown=1;K8S_POD_NAMESPACE=shop;K8S_POD_NAME=$2${4:+;IP=$4}" "$PLUGIN" 2>/dev/null
}

# add POD [ADDRESS], del POD: the same for the pool p.
add() { cni ADD "$1" '"pools": ["p"]' "${2:-}"; }
del() { cni DEL "$1" '"pools": ["p"]'; }

