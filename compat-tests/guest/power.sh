#!/usr/bin/env bash
# power.sh CUTS: in the guest, after so many power cuts: verifies all that was acknowledged, then writes until the power is cut again.
set -euo pipefail
cuts=$1
# shellcheck source=compat-tests/guest/site.sh
. "$(dirname "$0")/site.sh"

set_up_host
# The drives really lose what isn't flushed: this one has been written to before each cut, and is blank.
cmp -n 4096 /dev/vdb /dev/zero
exec 9<>/dev/vdb # its last close would flush it
head -c 4096 /dev/urandom | dd of=/dev/vdb bs=4096 oflag=direct status=none

[ "$cuts" != 0 ] || mkfs.ext4 -q /dev/vda
mount /dev/vda /var/daos
start_daos --use-tmpfs-scm
grep -q "class: nvme" /etc/daos/daos_server.yml
if [ "$cuts" = 0 ]; then
    format_daos --scm-size 512M --nvme-size 3G --properties rd_fac:0
    next=1
else
    eventually have_joined
    eventually daos container query tank files
    records verify /guest/acknowledged | sed 's/^/== /'
    next=$(($(tail -n 1 /guest/acknowledged) + 1))
fi
# Without replicas, so that no copy makes up for a lost write.
records write $next
