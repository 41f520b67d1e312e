#!/bin/sh
# Downloads Debian's kernel and builds the guest's initramfs and disks in the current directory, which already
# contains the scripts `init` and `tests`. It installs nothing and does not need root.
set -eu
PATH=$PATH:/usr/sbin:/sbin

package=$(LC_ALL=C apt-cache depends linux-image-amd64 | sed -n 's/^ *Depends: \(linux-image-.*\)/\1/p')
if [ -z "$package" ]; then
    echo "apt does not know the package linux-image-amd64; run 'apt-get update' on a Debian host" >&2
    exit 1
fi
release=${package#linux-image-}
if [ ! -f "kernel/boot/vmlinuz-$release" ]; then
    rm -rf kernel kernel.tmp ./*.deb
    apt-get download -qq "$package"
    dpkg -x "$package"_*.deb kernel.tmp
    rm ./*.deb
    [ -d kernel.tmp/lib ] || ln -s usr/lib kernel.tmp/lib
    busybox depmod -b kernel.tmp "$release"
    mv kernel.tmp kernel
fi
ln -sf "kernel/boot/vmlinuz-$release" vmlinuz

# The initramfs has only the modules that mount the host's files. The guest loads all others from there.
modules=lib/modules/$release
rm -rf initramfs
mkdir -p initramfs/bin "initramfs/$modules"
cp "$(command -v busybox)" initramfs/bin/
cp "kernel/$modules/modules.dep" "initramfs/$modules/"
for module in $(grep -E '/(virtio_pci|9pnet_virtio|9p|overlay)\.ko[.a-z]*:' "kernel/$modules/modules.dep" | tr -d :); do
    install -D "kernel/$modules/$module" "initramfs/$modules/$module"
done
install init tests initramfs/
ln -s "$PWD/kernel/lib/modules" initramfs/host-modules
(cd initramfs && find . | busybox cpio -o -H newc) >initramfs.cpio

rm -f scratch.img swap.img
truncate -s 4G scratch.img
mkfs.ext4 -q -O ^has_journal scratch.img
truncate -s 512M swap.img
