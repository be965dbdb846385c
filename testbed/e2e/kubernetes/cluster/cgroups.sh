# The cluster's control groups. Each node sees its own group as the root, since a kubelet removes the groups of all
# pods that it does not know. $DIR/cgroups lists the cluster's group in each hierarchy.

has_cgroup_v2() { [[ -e /sys/fs/cgroup/cgroup.controllers ]]; }

# Prints controllers and path of each group of this process, for cgroup v1.
own_cgroups() { awk -F: '$2 != "" { print $2, $3 }' /proc/self/cgroup; }

# Lets the children of a cgroup v2 use all its controllers.
delegate() { sed 's/[^ ]\+/+&/g' "$1/cgroup.controllers" >"$1/cgroup.subtree_control"; }

create_cgroup() {
  mkdir "$1"
  # With v1, a new cpuset has neither processors nor memory.
  if ! has_cgroup_v2 && [[ -e $1/cpuset.cpus ]]; then
    cat "$1/../cpuset.cpus" >"$1/cpuset.cpus"
    cat "$1/../cpuset.mems" >"$1/cpuset.mems"
  fi
}

create_cgroups() {
  local name=quorate-kubernetes-$$ controllers path group
  if has_cgroup_v2 && ! grep -qw memory /sys/fs/cgroup/cgroup.subtree_control && ! delegate /sys/fs/cgroup; then
    fail "New control groups get no memory controller, so no pod with a limit could start. Start this container with --cgroupns=host."
  fi
  if has_cgroup_v2; then
    # Not below the caller's group: a group that has processes cannot delegate.
    echo "/sys/fs/cgroup/$name"
  else
    own_cgroups | while read -r controllers path; do echo "/sys/fs/cgroup/${controllers#name=}${path%/}/$name"; done
  fi >"$DIR/cgroups"
  while read -r group; do
    create_cgroup "$group"
    if has_cgroup_v2; then delegate "$group"; fi
    # The weight of eight processes. By default, a busy machine gives the whole cluster the time of one.
    [[ ! -e $group/cpu.shares ]] || echo 8192 >"$group/cpu.shares"
    [[ ! -e $group/cpu.weight ]] || echo 800 >"$group/cpu.weight"
    create_cgroup "$group/control-plane"
  done <"$DIR/cgroups"
}

# Makes empty groups for `node-N`. Fails while those of its earlier boot have processes.
renew_cgroups() {
  local group
  while read -r group; do
    [[ ! -d $group/$1 ]] || find "$group/$1" -type d -delete || return
    create_cgroup "$group/$1"
  done <"$DIR/cgroups"
}

# Moves this shell into the groups of `control-plane` or `node-N`.
join_cgroups() {
  local group
  while read -r group; do echo 0 >"$group/$1/cgroup.procs"; done <"$DIR/cgroups"
}

# In a node's new namespaces: replaces /sys by one that shows only the node's interfaces and groups.
mount_sys() {
  local v2=false controllers
  if has_cgroup_v2; then v2=true; fi
  umount --lazy /sys
  mount -t sysfs -o ro sysfs /sys
  if $v2; then
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    mkdir /sys/fs/cgroup/system
    echo 0 >/sys/fs/cgroup/system/cgroup.procs
    delegate /sys/fs/cgroup
  else
    mount -t tmpfs cgroups /sys/fs/cgroup
    own_cgroups | while read -r controllers _; do
      mount --mkdir -t cgroup -o "$controllers" cgroup "/sys/fs/cgroup/${controllers#name=}"
    done
  fi
}

remove_cgroups() {
  local group
  [[ -e $DIR/cgroups ]] || return 0
  while read -r group; do
    [[ ! -d $group ]] || find "$group" -type d -delete || return
  done <"$DIR/cgroups"
  rm "$DIR/cgroups"
}
