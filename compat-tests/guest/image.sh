#!/usr/bin/env bash
# image.sh: unpacks Debian's kernel into the consumers' cache, without installing it, and makes the guest's initrd; prints the directory.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
image=${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}/guest
mkdir -p "$image"
cd "$image"
# Guests may start side by side.
exec 9>lock
flock 9
if [ ! -e vmlinuz ]; then
    package=$(apt-cache depends linux-image-amd64 | sed -n 's/^ *Depends: //p' | head -1)
    apt-get download -qq -o APT::Sandbox::User=root "$package" >&2
    dpkg-deb -x "$package"_*.deb .
    rm "$package"_*.deb
    depmod -b . "${package#linux-image-}"
    cp boot/vmlinuz-* vmlinuz
fi

rm -rf root
mkdir -p root/{bin,modules}
cp "$(command -v busybox)" root/bin
install "$here/init.sh" root/init
# Numbered in the order in which they can be loaded.
modprobe -d "$image" -S "$(ls lib/modules)" --show-depends -a virtio_pci 9pnet_virtio 9p overlay | awk '$1 == "insmod" && !seen[$2]++ { print NR + 100, $2 }' |
    while read -r number module; do cp "$module" "root/modules/$number-$(basename "$module")"; done
(cd root && find . | cpio --quiet -o -H newc) >"initrd.$$"
mv "initrd.$$" initrd
echo "$image"
