#!/usr/bin/env bash
# copy-on-write.sh STAGE: a system on btrfs, and one on XFS of which a copy shares the blocks, keep their engine while others
# fill the file system. Needs root, for loop devices.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
scripts=$(realpath "$(dirname "$0")/../../scripts")
[ "$(id -u)" = 0 ] || exec "$scripts/cannot-run.sh" "full btrfs and XFS" "it needs root"
"$scripts/install.sh" btrfs-progs xfsprogs
# In a mount namespace of its own: one that another test makes meanwhile would keep the file system mounted.
[ "${2:-}" = --inside ] || exec unshare --mount "$0" "$stage" --inside
work=$(mktemp -d /var/tmp/daos-cow.XXXXXX)
trap 'umount --quiet --lazy "$work/disk" || true; rm -rf --one-file-system "$work"' EXIT
cd "$work"
mkdir disk tree
for number in $(seq 20); do head -c 20000 /dev/urandom >"tree/$number"; done

in_system() { # in_system SCRIPT
    "$stage/bin/daos_server" dev --dir disk/system --targets 1 --size 128M --data-size 0 -- bash -ec "$1"
}

for kind in ${PARTS:-btrfs xfs}; do
    truncate --size 500M "$kind.image"
    "mkfs.$kind" -q "$kind.image" >/dev/null
    mount -o loop "$kind.image" disk
    mkdir "$kind"
    in_system "dfuse $kind dev dev; cp -r tree $kind"
    if [ "$kind" = xfs ]; then
        # As a power failure just after the stop.
        xfs_io -x -c shutdown disk
        umount disk
        mount -o loop "$kind.image" disk
        cp -a --reflink=always disk/system disk/copy
    fi
    in_system "dfuse --disable-caching $kind dev dev
        engine=\$(ls disk/system/run/daos_engine_*)
        for size in 1M 4K; do sync -f disk; dd if=/dev/zero bs=\$size >>disk/other 2>/dev/null || true; done
        sync -f disk
        timeout 60 chmod 600 $kind/tree/* &
        sleep 5
        rm disk/other; sync -f disk
        wait \$!
        test -S \$engine
        diff -r tree $kind/tree"
    umount disk
    echo "copy-on-write: $kind passed"
done
