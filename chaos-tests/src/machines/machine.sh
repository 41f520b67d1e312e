#!/bin/bash
# Creates the namespaces of the test machines. `machines.rs` is the only caller.
#
# `switch` and `power` print one line when they are ready, and clean up when their standard input is closed. The kernel
# closes it however the test exits.
set -euo pipefail

retry() {
    for _ in $(seq 1200); do
        "$@" >/dev/null 2>&1 && return
        sleep 0.05
    done
    echo "timed out waiting for: $*" >&2
    return 1
}

hierarchies() { findmnt -rn -t cgroup,cgroup2 -o TARGET,FSTYPE,FS-OPTIONS | grep ^/sys/fs/cgroup; }

# switch DIR: runs in a new network namespace and holds the bridge that connects the machines.
switch() {
    ip link set lo up
    ip link add name br0 address 02:00:00:00:00:01 type bridge
    ip address add 10.0.0.1/16 dev br0
    ip link set br0 up
    nft 'add table bridge faults; add chain bridge faults forward { type filter hook forward priority 0; }'
    echo ready
    cat >/dev/null
    [ -n "${BARQUE_TEST_KEEP:-}" ] || retry rm -rf --one-file-system "$1"
}

# create_disk DISK NAME BASE: /usr is an overlay. The other directories are plain, because an agent cannot put the
# upper layers of its containers on an overlay.
create_disk() {
    local root=$1/root unit
    mkdir -p "$1"/{upper,work} "$root"/{boot,dev,home,mnt/shared,opt,proc,root,run,srv,sys,tmp,usr,var}
    chmod 1777 "$root/tmp"
    chmod 700 "$root/root"
    cp -a "$3"/{etc,var,bin,sbin,lib*} "$root"
    : >"$root/etc/machine-id"
    : >"$root/etc/resolv.conf"
    echo "$2" >"$root/etc/hostname"
    echo "127.0.0.1 localhost" >"$root/etc/hosts"
    # These units would change the shared kernel, or need a console.
    for unit in systemd-{sysctl,binfmt,modules-load,pstore,logind}.service {getty,timers}.target \
        console-getty.service proc-sys-fs-binfmt_misc.automount; do
        ln -sf /dev/null "$root/etc/systemd/system/$unit"
    done
}

# create_cgroups: prints the machine's cgroup in each hierarchy.
create_cgroups() {
    local target type options parent group file
    while read -r target type options; do
        # A v2 cgroup that has processes cannot delegate controllers, so only v1 cgroups nest below the caller's.
        parent=""
        [ "$type" = cgroup2 ] ||
            parent=$(awk -F: -v o=",$options," '$2 != "" && index(o, "," $2 ",") { print $3 }' /proc/$$/cgroup)
        # In a container, the mount's root can be the caller's cgroup.
        [ -d "$target$parent" ] || parent=""
        group=$(mktemp -d "$target${parent%/}/barque-machine-XXXXXX")
        chmod 755 "$group"
        echo "$group"
        if [[ $options == *cpuset* ]]; then
            for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" >"$group/$file"; done
        fi
    done < <(hierarchies)
}

join_cgroups() {
    local group
    while read -r group; do
        [ ! -d "$group/init.scope" ] || group=$group/init.scope
        echo 0 >"$group/cgroup.procs"
    done <"$1/cgroups"
}

# power DISK NAME BASE ADDRESS SWITCH_PID: boots a machine and prints the PID of its init.
power() {
    local octets
    disk=$1 link=port${4#10.0} switch_pid=$5 supervisor="" cgroups=""
    IFS=. read -ra octets <<<"$4"
    [ -d "$disk/root" ] || create_disk "$1" "$2" "$3"
    trap power_off EXIT
    # Also kept in a variable, because the switch can remove the disk first.
    cgroups=$(create_cgroups)
    echo "$cgroups" >"$disk/cgroups"
    unshare --mount --uts --ipc --net --pid --fork --kill-child bash "$0" init "$disk" "$3" </dev/null >&2 &
    supervisor=$!
    retry pgrep -P "$supervisor"
    init_pid=$(pgrep -P "$supervisor")
    # A replacement machine has the same MAC address, so that no neighbour cache is stale.
    nsenter -t "$switch_pid" -n ip link add name "$link" up master br0 type veth peer name eth0 netns "$init_pid" \
        address "$(printf '02:00:00:00:%02x:%02x' "${octets[2]}" "${octets[3]}")"
    nsenter -t "$init_pid" -n ip -batch - <<EOS
link set lo up
address add $4/16 dev eth0
link set eth0 up
route add default via 10.0.0.1
EOS
    retry grep -qx systemd "/proc/$init_pid/comm"
    echo "$init_pid"
    cat >/dev/null
}

power_off() {
    local group
    set +e
    # Removes the link first, because a machine without power does not reset its connections.
    nsenter -t "$switch_pid" -n ip link delete "$link"
    if [ -n "$supervisor" ]; then
        pkill -KILL -P "$supervisor"
        wait "$supervisor"
    fi
    for group in $cgroups; do
        retry find "$group" -depth -type d -delete
    done
}

# init DISK BASE: runs as PID 1 of the machine.
init() {
    join_cgroups "$1"
    exec unshare --cgroup bash "$0" boot "$@"
}

boot() {
    local mounts target type options
    mounts=$(hierarchies)
    retry sh -c 'ip route | grep default'
    mount --bind "$1/root" "$1/root"
    cd "$1/root"
    mount -t overlay -o "lowerdir=$2/usr,upperdir=$1/upper,workdir=$1/work" usr usr
    mount --bind "$1/../shared" mnt/shared
    mount -t tmpfs -o mode=755 run run
    mount -t tmpfs -o mode=755 dev dev
    mount -t proc proc proc
    mount -t sysfs -o ro sys sys
    # A machine can change only the kernel settings of its own network namespace.
    mount --bind proc/sys/net proc/sys/net
    mount --rbind proc/sys proc/sys
    mount -o remount,bind,ro proc/sys
    cat /proc/sys/kernel/random/uuid >run/boot_id
    mount --bind run/boot_id proc/sys/kernel/random/boot_id
    cp -a /dev/{null,zero,full,random,urandom,tty} dev
    mkdir dev/pts
    mount -t devpts -o newinstance,ptmxmode=666 pts dev/pts
    ln -s pts/ptmx dev/ptmx
    [[ $mounts == "/sys/fs/cgroup "* ]] || mount -t tmpfs -o mode=755 cgroup sys/fs/cgroup
    while read -r target type options; do
        [ "$type" = cgroup ] || options=rw
        mkdir -p ".$target"
        mount -t "$type" -o "$options" cgroup ".$target"
    done <<<"$mounts"
    mkdir -p .host
    pivot_root . .host
    cd /
    hash -r
    /usr/bin/umount --lazy /.host
    /usr/bin/mount --make-rshared /
    exec /usr/bin/env -i container=barque-test /lib/systemd/systemd --unit=multi-user.target
}

# enter DISK INIT_PID COMMAND...: runs a command as root in its home directory.
enter() {
    join_cgroups "$1"
    exec nsenter -t "$2" --mount --uts --ipc --net --pid --cgroup --root --wd="/proc/$2/root/root" \
        /usr/bin/env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 SYSTEMD_PAGER= \
        HOME=/root USER=root "${@:3}"
}

"$@"
