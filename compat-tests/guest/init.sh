#!/bin/busybox sh
# shellcheck shell=sh
# The guest's first process: mounts the host's root under a layer in memory, runs /guest/command there, and powers off.
/bin/busybox --install /bin
for module in /modules/*; do insmod "$module"; done
mkdir /host /layer /new
mount -t 9p -o trans=virtio,version=9p2000.L,ro,cache=loose,msize=512000 root /host
mount -t tmpfs tmpfs /layer
mkdir /layer/upper /layer/work
mount -t overlay -o lowerdir=/host,upperdir=/layer/upper,workdir=/layer/work overlay /new
mount -t proc proc /new/proc
mount -t sysfs sysfs /new/sys
mount -t devtmpfs devtmpfs /new/dev
mkdir /new/dev/shm /new/guest
ln -s /proc/self/fd /new/dev/fd
for directory in dev/shm run mnt; do mount -t tmpfs tmpfs "/new/$directory"; done
mount -t 9p -o trans=virtio,version=9p2000.L,msize=512000 work /new/guest
chroot /new /bin/bash /guest/command && touch /new/guest/passed
poweroff -f
