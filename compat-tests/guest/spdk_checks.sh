#!/usr/bin/env bash
# spdk_checks.sh suite|setup|faults|package: in the guest, with the four controllers of spdk.sh.
set -euo pipefail
# shellcheck source=compat-tests/guest/spdk_site.sh
. "$(dirname "$0")/spdk_site.sh"
first=0000:01:00.0 second=0000:02:00.0 other=0000:03:00.0 odd=0000:04:00.0

# says TEXT COMMAND...: whether it succeeds or not.
says() {
    local said
    said=$("${@:2}" 2>&1) || true
    [[ $said == *"$1"* ]] || { echo "${*:2}: not \"$1\", but: $said"; return 1; }
}

block_device() {
    echo "/dev/$(basename /sys/bus/pci/devices/"$1"/nvme/nvme*/nvme*n1)"
}

has_block_device() {
    [ -b "$(block_device "$1")" ]
}

# qemu COMMAND
qemu() {
    echo "$*" >>/guest/monitor
}

begin_load() {
    local last
    last=$(tail -n 1 /run/acknowledged | cut -d ' ' -f 2)
    records write $((last + 1)) >>/run/acknowledged &
    writer=$!
}

has_written() {
    [ "$(wc -l </run/acknowledged)" -ge "$1" ]
}

await_writes() {
    eventually has_written $(($(wc -l </run/acknowledged) + 50))
}

end_load() {
    await_writes
    kill "$writer"
    wait "$writer" || true
    cut -d ' ' -f 2 /run/acknowledged >/run/numbers
    verified=$(records verify /run/numbers)
}

# devices STATE: the UUID of the first. Advice below the table names others.
devices() {
    grep -m 1 -w -E "$1" <<<"$(dmg storage query list-devices)" | grep -o -E '[0-9a-f-]{36}'
}

# The tests that are left out change the file behind a device, or start another process for it.
suite() {
    daos_server nvme prepare --hugepages 400 "$first,$second"
    BLOB_CONTROLLERS="$first $second" device-suite --test-threads 1 tests::spdk:: --skip formatting --skip damage --skip growth --skip killed |
        tee /run/suite
    passed "the device suite: $(grep -o '[1-9][0-9]* passed' /run/suite)"

    costs=$(BLOB_DEVICE=$(block_device $other) system_calls io_uring)
    passed "system calls of 1,000 durable writes and of 1,000 reads of 4 KiB, io_uring: $costs"
    costs=$(BLOB_CONTROLLERS="$first $second" system_calls spdk)
    [ "$costs" = "0 0" ] || { echo "SPDK makes system calls: $costs"; false; }
    passed "the same with SPDK: $costs, and no copy"
}

# system_calls BACKEND: those of the test's own thread, between its three marks.
system_calls() {
    rm -f /run/calls.*
    BLOB_BENCH=1 strace -ff -o /run/calls device-suite "tests::$1::small_transfers" >&2
    grep -H -c '^getppid' /run/calls.* | sed -n 's/:3$//p' | xargs awk '/^getppid/ { if (marks++) print calls; calls = 0; next } { calls++ }' | xargs
}

refusals() {
    configure 2 "$first $second"
    mkfs.ext4 -q "$(block_device $first)"
    mount --mkdir "$(block_device $first)" /mnt/used
    says "mounted" daos_server nvme prepare $first
    umount /mnt/used
    says "neither blank nor of DAOS" daos_server nvme prepare --ignore-config --pci-block-list "$second,$other,$odd" --hugepages 0
    [ "$(driver_of $first)" = nvme ]
    modprobe pci-stub
    echo pci-stub >/sys/bus/pci/devices/$odd/driver_override
    [ ! -e /sys/bus/pci/devices/$odd/driver ] || echo $odd >/sys/bus/pci/devices/$odd/driver/unbind
    echo $odd >/sys/bus/pci/drivers_probe
    says "bound to pci-stub" daos_server nvme prepare $odd
    echo $odd >/sys/bus/pci/drivers/pci-stub/unbind
    daos_server nvme prepare --hugepages 0 $odd
    says "huge pages" daos_engine --inspect-drive $odd
    sed '1a nr_hugepages: 8' /etc/daos/daos_server.yml >/run/few.yml
    says "raise nr_hugepages" daos_server nvme prepare --config /run/few.yml
    [ "$(driver_of $first)" = nvme ]
    says "neither blank nor of DAOS" daos_server nvme prepare --target-user nobody
    [ "$(driver_of $first)" = nvme ]
    daos_server nvme prepare --target-user nobody $first
    says "blocks of 8192 bytes" daos_engine --inspect-drive $odd
    [ "$(driver_of $first) $(driver_of $second) $(driver_of $other)" = "vfio-pci vfio-pci nvme" ]
    as_nobody=(setpriv --reuid nobody --regid nogroup --clear-groups)
    says "prepare $other --target-user nobody" "${as_nobody[@]}" daos_engine --inspect-drive $other
    says "allows 8192 KiB" prlimit --memlock=8388608 "${as_nobody[@]}" daos_engine --inspect-drive $second
    sed "s/$second/0000:00:1f.2/" /etc/daos/daos_server.yml >/run/absent.yml
    says "no NVMe controller at 0000:00:1f.2" daos_server config validate --config /run/absent.yml
    passed "a mounted drive, other data, a third driver, no huge pages, a low ulimit and odd blocks are refused"
}

# As the package's unit has it: the server isn't root.
start_as_nobody() {
    daos_server scm prepare --target-user nobody
    bash /guest/prepare.sh "$@"
    chown -R nobody /var/daos /var/log/daos /run/daos_server
    start_server setpriv --reuid nobody --regid nogroup --groups disk
}

setup() {
    refusals
    # A controller of somebody else, which the engine could open.
    daos_server nvme prepare --target-user nobody $other
    start_as_nobody
    says "holds data" dmg storage format
    dmg storage format --force
    create_pool
    says "--mem-ratio" dmg pool create paged --size 3G --mem-ratio 50%
    says "stop the engine first" daos_server nvme reset $first
    begin_load && end_load
    health=$(dmg --json storage query list-devices --health | tr -d ' \n')
    [[ $health == *'"serial":"disk2"'* && $health =~ \"host_bytes_written\":[1-9] && $health =~ \"temperature\":3 ]]
    engine=$(pgrep -x daos_engine)
    [ "$(find "/proc/$engine/fd" -lname '/dev/vfio/[0-9]*' | wc -l)" = 2 ]
    passed "an engine that isn't root has its own controllers alone, and their SMART values: $verified"

    # QEMU counts a controller's shutdowns.
    qemu "logfile $WORK/trace" && qemu "trace-event pci_nvme_mmio_shutdown_set on" && eventually test -e /guest/trace
    stop_server
    [ "$(grep -c shutdown_set /guest/trace)" -ge 2 ]
    if grep -E 'SEGV|ABRT|panicked' /var/log/daos/*; then false; fi
    passed "a stop shuts the controllers down"

    for driver in nvme vfio-pci; do
        if [ $driver = nvme ]; then
            daos_server nvme reset
            eventually has_block_device $first && eventually has_block_device $second
            chgrp disk /dev/nvme*n1 && chmod g+rw /dev/nvme*n1
            start_as_nobody --disable-vfio
        else
            start_as_nobody
        fi
        [ "$(driver_of $first) $(driver_of $second)" = "$driver $driver" ]
        eventually have_joined
        begin_load && end_load
        stop_server
        passed "the same drives on $driver: $verified"
    done
    daos_server nvme reset --ignore-config
    [ "$(cat /proc/sys/vm/nr_hugepages)" = 0 ]
}

has_disabled_targets() {
    [[ $(dmg pool query tank) == *"disabled=$1,"* ]]
}

is_whole() {
    has_disabled_targets 0 && [[ $(dmg pool query tank) == *"Rebuild done"* ]]
}

has_logged() { # has_logged ENGINE AFTER_LINE TEXT
    [[ $(tail -n "+$(($2 + 1))" "/var/log/daos/engine$1.log") == *"$3"* ]]
}

faults() {
    DEVICE_TIMEOUT=15 configure 1 $first $second
    daos_server nvme prepare
    start_server
    dmg storage format
    create_pool
    # A container without redundancy would keep the new drive from being reintegrated.
    daos container destroy tank files
    daos container create tank safe --properties rd_fac:1,rd_lvl:rank
    export DAOS_CONT=safe COPIES=2
    engines=$(pgrep -x daos_engine)
    begin_load && await_writes

    # Without the right to master the bus, the controller takes commands and answers none.
    printf '\x02' | dd of=/sys/bus/pci/devices/$second/config bs=1 seek=4 conv=notrunc status=none
    eventually grep -q 'Detected a timeout' /var/log/daos/engine1.log
    eventually has_disabled_targets 1
    await_writes
    eventually is_whole
    passed "a controller that hangs is reset, and taken back"

    # A drive that is too slow for its timeout, and would come back from a reset.
    mark=$(wc -l </var/log/daos/engine0.log)
    qemu block_set_io_throttle nvme1 1 0 0 0 0 0
    eventually has_logged 0 "$mark" 'Detected a timeout'
    qemu block_set_io_throttle nvme1 0 0 0 0 0 0
    eventually has_disabled_targets 1
    await_writes
    eventually is_whole
    passed "a slow drive goes offline, and is taken back"

    qemu device_del nvme1
    eventually test ! -e /sys/bus/pci/devices/$first
    eventually has_disabled_targets 1
    await_writes
    old=$(devices 'EVICTED|UNPLUGGED')
    qemu device_add nvme,id=nvme6,drive=disk6,serial=disk6,bus=port1,max_ioqpairs=1
    eventually has_block_device $first
    daos_server nvme prepare $first
    eventually says "1 I/O queue(s) and needs 2" dmg storage query list-devices
    qemu device_del nvme6
    eventually test ! -e /sys/bus/pci/devices/$first
    passed "a drive with too few queues is refused"

    qemu device_add nvme,id=nvme5,drive=disk5,serial=disk5,bus=port1
    eventually has_block_device $first
    eventually says "nvme prepare $first" dmg system health
    daos_server nvme prepare $first
    eventually devices NEW
    dmg storage replace nvme -l localhost --old-uuid "$old" --new-uuid "$(devices NEW)"
    eventually is_whole
    await_writes
    # So that the new drive has the only copy.
    qemu device_del nvme2
    eventually has_disabled_targets 1
    end_load
    [ "$(pgrep -x daos_engine)" = "$engines" ]
    passed "a drive is pulled and replaced under load, and then the other is pulled: $verified"
}

# systemctl ARGUMENT...: of the systemd that `package` has started.
systemctl() {
    nsenter --target "$(pgrep -o -x systemd)" --pid --mount --root --wd env -u LD_LIBRARY_PATH systemctl "$@"
}

# Nothing of the stage is used here.
package() {
    PATH=${PATH#*:}
    unset LD_LIBRARY_PATH
    dpkg --install --no-triggers /guest/daos{,-server,-server-spdk,-client,-admin}_*.deb
    configure 2 "$first $second"
    mount -t cgroup2 none /sys/fs/cgroup
    container=other unshare --pid --fork --mount-proc /lib/systemd/systemd --unit=basic.target --show-status=no &
    eventually systemctl is-active basic.target
    systemctl start daos_server daos_agent
    [ "$(driver_of $first) $(driver_of $second) $(driver_of $other)" = "vfio-pci vfio-pci nvme" ]
    eventually dmg storage scan
    dmg storage format
    create_pool
    begin_load && end_load
    says "daos_server /usr/libexec/daos/spdk/daos_engine" ps -C daos_engine -o user:11=,args=
    passed "the package's unit binds the drives, and its engine isn't root: $verified"

    systemctl stop daos_server
    says "nvme reset" dpkg --remove --no-triggers daos-server-spdk
    daos_server nvme reset
    eventually has_block_device $first && eventually has_block_device $second
    # What udev does on a host.
    chgrp disk /dev/nvme*n1 && chmod g+rw /dev/nvme*n1
    usermod --append --groups disk daos_server
    systemctl daemon-reload
    systemctl start daos_server
    eventually have_joined
    begin_load && end_load
    [ "$(driver_of $first)" = nvme ]
    says "daos_server /usr/bin/daos_engine" ps -C daos_engine -o user:11=,args=
    passed "without the package, the plain engine has the same drives: $verified"
}

set_up_system nvme crc32c_generic ext4
: >/run/acknowledged
for address in $first $second $other; do eventually has_block_device "$address"; done
"$1"
