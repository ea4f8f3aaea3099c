#!/usr/bin/env bash
# spdk_power.sh CUTS: in the guest, after so many power cuts: verifies all that was acknowledged, then writes until the power is cut again.
set -euo pipefail
cuts=$1
# shellcheck source=compat-tests/guest/spdk_site.sh
. "$(dirname "$0")/spdk_site.sh"

set_up_system nvme virtio_blk crc32c_generic ext4
[ "$cuts" != 0 ] || mkfs.ext4 -q /dev/vda
mount /dev/vda /var/daos
configure 2 0000:01:00.0
daos_server nvme prepare
[ "$(driver_of 0000:01:00.0)" = vfio-pci ]
start_server env
if [ "$cuts" = 0 ]; then
    dmg storage format
    create_pool
    next=1
else
    eventually have_joined
    echo verifying
    verified=$(timeout 300 records verify /guest/acknowledged) || { echo "${verified:-records could not be read}"; exit 1; }
    echo "== $verified"
    next=$(($(tail -n 1 /guest/acknowledged) + 1))
fi
records write $next
