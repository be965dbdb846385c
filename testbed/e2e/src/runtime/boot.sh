# The first process of a machine, in its own namespaces. FOLDER is the machine's disk. The mounts end with the
# mount namespace.
set -eu
# Lets the kernel discard orphans that exit, since no process here waits for them.
trap '' CHLD
# Mounts propagate as on a system with an init system, but only within this mount namespace.
mount --make-rshared /
mount --bind "$FOLDER/boot-id" /proc/sys/kernel/random/boot_id
mount -t tmpfs -o mode=755 run /run
mount -t tmpfs shm /dev/shm
mkdir -p /run/netns /run/lock
mount --bind "$FOLDER/etc" /etc
mount --bind "$FOLDER/var-lib" /var/lib
# The agent also looks for the container runtime of MicroK8s, which is the only one outside /run.
[ ! -d /var/snap ] || mount -t tmpfs snap /var/snap
mount -t tmpfs -o mode=755 opt /opt
mkdir -p /opt/cni/bin
mount --bind "$FOLDER/bin" /opt/cni/bin
ip link set lo up
# The uplink for macvlan networks.
ip link add uplink0 type veth peer name uplink1
ip link set uplink0 up
ip link set uplink1 up
echo ready
# The machine ends when this pipe is closed, also if the process that holds it is killed.
exec cat >/dev/null
