# shellcheck shell=bash
# Debian machines that run systemd, on one bridge. They share the folder /mnt, which has the packages.

# Process id of each machine's systemd.
declare -A MACHINES=()

# CGROUP is a path within the cgroup v2 hierarchy that is mounted at HIERARCHY: prepare_machines ROOT HIERARCHY CGROUP
prepare_machines() {
  unpack /run/debian "$1"
  echo 'deb [trusted=yes] file:/srv/debs ./' >/run/debian/etc/apt/sources.list
  install -D -m 644 -t /run/shared "$DIST"/*.deb
  # The machines use only cgroup v2, even if this one also has v1.
  mount --bind "$2" /sys/fs/cgroup
  MACHINES_CGROUP="/sys/fs/cgroup$3"
  ip link add lan up type bridge
}

# Runs a command as root in /mnt of a machine: on MACHINE COMMAND...
on() {
  nsenter --target "${MACHINES[$1]}" --all /usr/bin/env -i -C /mnt PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive "${@:2}"
}

# Prints the process id of a machine's systemd.
init_of() { grep -m 1 . "$MACHINES_CGROUP/$1/payload/init.scope/cgroup.procs"; }

# boot MACHINE ADDRESS
boot() {
  local folder="/run/machines/$1"
  mkdir -p "$folder"/{root,upper,work} "$MACHINES_CGROUP/$1"
  mount -t overlay overlay -o "lowerdir=/run/debian,upperdir=$folder/upper,workdir=$folder/work" "$folder/root"
  echo "$1" >"$folder/root/etc/hostname"
  openssl rand -hex 16 >"$folder/root/etc/machine-id"
  ip netns add "$1"
  ip link add "$1" master lan up type veth peer eth0 netns "$1"
  ip -n "$1" address add "$2/24" dev eth0
  ip -n "$1" link set eth0 up
  ip -n "$1" link set lo up
  (
    echo 0 >"$MACHINES_CGROUP/$1/cgroup.procs"
    exec systemd-nspawn --quiet --boot --directory="$folder/root" --machine="$1" --register=no --keep-unit --console=passive \
      --network-namespace-path="/run/netns/$1" --bind=/run/shared:/mnt --resolv-conf=off --timezone=off --link-journal=no
  ) &
  eventually init_of "$1"
  MACHINES[$1]="$(init_of "$1")"
  eventually on "$1" systemctl is-active multi-user.target
  quietly on "$1" apt-get update
}

show_journals() {
  local machine
  for machine in "${!MACHINES[@]}"; do on "$machine" journalctl --quiet --no-pager -n 15 -u 'quorate-*' >&2 || true; done
}
