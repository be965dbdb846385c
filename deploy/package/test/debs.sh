# shellcheck shell=bash
# Installs the Debian packages on clean machines as the manual says, then uses, upgrades and removes them. test.sh runs
# this in new namespaces, with the arguments of `prepare_machines`.
. deploy/package/test/common.sh
. deploy/package/test/machines.sh
trap '[ $? -eq 0 ] || show_journals' EXIT

REPLICAS=(quorate-0 quorate-1 quorate-2)
PLUGIN=/opt/cni/bin/quorate

# Runs the commands from standard input on a machine.
type_on() { quietly on "$1" bash -ec "$(cat)"; }
apt_on() { quietly on "$1" apt-get -y "${@:2}"; }
pid_of() { on "$1" systemctl show --value -p MainPID "$2"; }
ctl() { on desk bash -c "$(manual initialize | grep ^export); quoratectl --timeout 30s $*"; }
addresses() { ctl address list -o json | jq -r '[.. | .address? | strings] | join(" ")'; }

agent_is_ready() {
  type_on node <<<'exec 3<>/dev/tcp/127.0.0.1/7602; printf "GET /readyz HTTP/1.0\r\n\r\n" >&3; grep "^HTTP.* 200" <&3' &&
    on node quorate-agent status
}

# Calls the plugin that the agent installed, and prints the address that it returns: cni VERB CONTAINER
cni() {
  on node env CNI_COMMAND="$1" CNI_CONTAINERID="$2" CNI_IFNAME=net1 CNI_NETNS="/run/netns/$2" CNI_PATH=/opt/cni/bin "$PLUGIN" \
    <<<'{"cniVersion": "1.0.0", "name": "blue", "ipam": {"type": "quorate", "range": "10.20.0.0/24"}}' |
    jq -r 'if .code then halt_error else .ips[].address end'
}

say "  starting five machines"
prepare_machines "$@"
for i in 0 1 2; do boot "quorate-$i" "10.0.0.1$i"; done
boot desk 10.0.0.2
boot node 10.0.0.3

say "  a new package starts nothing, and can be purged again"
apt_on node install "./$(deb_file quorate-agent)"
expect "process of a new agent" 0 pid_of node quorate-agent
apt_on node purge quorate-agent
on node test ! -e /etc/quorate

say "  installing as the manual says"
manual desk | type_on desk
for i in 0 1 2; do manual replica | sed "1c name=quorate-$i address=10.0.0.1$i" | type_on "quorate-$i"; done
manual initialize | type_on desk
manual node | type_on node
eventually agent_is_ready
has_version quorate-server on quorate-0 quorate-server
has_version quorate-agent on node quorate-agent
has_version quorate on node "$PLUGIN"
has_version quoratectl on desk kubectl-quorate
type_on desk <<<'. /usr/share/bash-completion/completions/quoratectl; complete -p quoratectl'
replica="$(pid_of quorate-0 quorate-server)"
expect "user of the replica" quorate on quorate-0 stat -c %U "/proc/$replica"
# In a container, systemd skips protections that it cannot set up. Make sure that they are part of this test.
quietly on quorate-0 findmnt --task "$replica" --options ro /

has_enrolled() { ctl node list -o json | jq -e '[.nodes[].certificate] == ["enrolled"]'; }
eventually has_enrolled

say "  ADD and DEL"
expect "first ADD" 10.20.0.1/24 cni ADD web
expect "second ADD" 10.20.0.2/24 cni ADD db
cni DEL web
expect "addresses after a DEL" 10.20.0.2 addresses
quietly ctl backup test.backup

say "  an upgrade keeps the settings, and restarts the agent but not the replica"
agent="$(pid_of node quorate-agent)"
apt_on quorate-0 reinstall "./$(deb_file quorate-server)"
apt_on node reinstall "./$(deb_file quorate-agent)"
expect "process of the replica" "$replica" pid_of quorate-0 quorate-server
[ "$(pid_of node quorate-agent)" != "$agent" ]
eventually agent_is_ready

say "  systemd restarts a replica after a crash"
on quorate-0 systemctl kill --signal=KILL quorate-server
restarted() { [[ ! "$(pid_of quorate-0 quorate-server)" =~ ^(0|$replica)$ ]]; }
eventually restarted

say "  addresses survive the removal of all replicas"
for machine in "${REPLICAS[@]}"; do
  apt_on "$machine" remove quorate-server
  expect "process of a removed replica" 0 pid_of "$machine" quorate-server
done
for machine in "${REPLICAS[@]}"; do
  apt_on "$machine" install "./$(deb_file quorate-server)"
  on "$machine" systemctl start quorate-server
done
expect "addresses after the removal" 10.20.0.2 addresses

say "  the plugin stays while a container holds an address"
apt_on node remove quorate-agent
expect "process of a removed agent" 0 pid_of node quorate-agent
cni DEL db
expect "addresses after the last DEL" '' addresses
apt_on node install "./$(deb_file quorate-agent)"

say "  a purge leaves only data and certificates"
apt_on node purge quorate-agent
apt_on quorate-0 purge quorate-server
for machine in node quorate-0; do
  expect "files left on $machine" '' on "$machine" find /etc /opt /usr -path '*quorate*' ! -type d ! -path '/etc/quorate/*'
done
[ -n "$(on quorate-0 find /var/lib/quorate/data -type f -user quorate)" ]
on quorate-0 test -s /etc/quorate/server/tls.key
