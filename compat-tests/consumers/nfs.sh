#!/usr/bin/env bash
# nfs.sh STAGE: NFS-Ganesha exports a mount (nfs.py). It runs with a network and a /run of its own, and needs root.
. "$(dirname "$0")/../../scripts/strict.sh"
here=$(realpath "$(dirname "$0")")
stage=$(realpath "$1")
[[ -e /dev/fuse && $(id -u) = 0 ]] || exec "$here/../../scripts/cannot-run.sh" NFS "it needs root and /dev/fuse"
if [ "${2:-}" != isolated ]; then
    "$here/../../scripts/install.sh" nfs-ganesha nfs-ganesha-vfs libnfs-utils iproute2
    exec unshare --net --mount "$0" "$stage" isolated
fi
mount -t tmpfs run /run
ip link set lo up
PYTHONPATH=$here/../launcher "$stage/bin/daos_server" dev -- python3 -B "$here/nfs.py" "$here/../../docs/files.md"
