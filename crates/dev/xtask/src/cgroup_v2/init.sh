#!/bin/busybox sh
# Process 1 of the guest. It switches to a writable overlay of the host's root directory, which provides the test
# executables and the C compiler, and then runs `/tests`.
set -eu

if [ "$#" = 0 ]; then
    /bin/busybox --install -s /bin
    for module in virtio_pci 9pnet_virtio 9p overlay; do modprobe "$module"; done
    mkdir /host /changes /new
    mount -t 9p -o ro,trans=virtio,version=9p2000.L,cache=loose,msize=512000 host /host
    mount -t tmpfs tmpfs /changes
    mkdir /changes/upper /changes/work
    mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work overlay /new
    mkdir -p /new/guest/scratch /new/usr/lib/modules
    cp /init /tests /bin/busybox /new/guest/
    ln -s busybox /new/guest/modprobe
    mount --bind "/new$(readlink /host-modules)" /new/usr/lib/modules
    exec switch_root /new /bin/sh /guest/init switched
fi

export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root TMPDIR=/guest/scratch
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mkdir /dev/pts /dev/shm
ln -s /proc/self/fd /dev/fd
mount -t devpts devpts /dev/pts
mount -t tmpfs tmpfs /run
# systemd uses the same options.
mount -t cgroup2 -o nsdelegate,memory_recursiveprot cgroup2 /sys/fs/cgroup
echo /guest/modprobe >/proc/sys/kernel/modprobe
for module in virtio_blk crc32c_generic ext4 fuse; do /guest/modprobe "$module"; done
mount -t ext4 /dev/vda "$TMPDIR"
chmod 1777 "$TMPDIR"
# With swap, a memory limit that lacks a swap limit kills nothing.
mkswap /dev/vdb >/dev/null
swapon /dev/vdb
/guest/busybox ip link set lo up

echo
echo "guest: kernel $(uname -r)"
echo "guest: cgroup file systems: $(cut -d ' ' -f 3 /proc/mounts | grep cgroup | xargs)"
echo "guest: cgroup controllers: $(cat /sys/fs/cgroup/cgroup.controllers)"
sh /guest/tests </dev/null 2>&1 | cat
/guest/busybox poweroff -f
