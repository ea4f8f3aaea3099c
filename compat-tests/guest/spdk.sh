#!/usr/bin/env bash
# spdk.sh STAGE [PART...]: an engine with SPDK on emulated NVMe controllers behind vfio-pci, in a QEMU guest without a network. No device
# of the host is touched. DEVICE_SUITE names the tests of daos-blob, built with SPDK, and PREPARE the manual's command.
# The parts are suite, setup, faults and package, for which PACKAGES has the Debian packages (spdk_checks.sh); power: CUTS (30) power cuts
# under load, on a drive with a volatile cache; and unflushed: the same test fails if that drive ignores flushes.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
[ $# -gt 0 ] || set -- suite setup faults package power unflushed
# shellcheck source=compat-tests/guest/host.sh
. "$here/host.sh"
"$here/../../scripts/install.sh" procps strace
compile compat-tests/c/records.c
cp "${DEVICE_SUITE:?names the tests of daos-blob}" "$work/device-suite"
echo "${PREPARE:?is the first command of the manual}" '"$@"' | sed 's/user daos_server/user nobody/' >"$work/prepare.sh"

machine+=(-machine q35 -m 8G -device "intel-iommu,intremap=on,aw-bits=48")
for port in 1 2 3 4; do machine+=(-device "pcie-root-port,id=port$port,chassis=$port"); done
kernel_options="intel_iommu=on iommu=pt mitigations=off no5lvl"

# controller NUMBER [OPTIONS]: at 0000:0NUMBER:00.0, for the drive diskNUMBER.
controller() {
    devices+=(-device "nvme,id=nvme$1,drive=disk$1,serial=disk$1,bus=port$1${2:-}")
}

checks() {
    devices=()
    # The last two are spares.
    for number in 1 2 3 4 5 6; do
        disk "disk$number" 8
        devices+=(-blockdev "file,node-name=disk$number,filename=$work/disk$number,discard=unmap,cache.no-flush=on")
    done
    controller 1
    controller 2 ,logical_block_size=4096,physical_block_size=4096
    controller 3
    controller 4 ,logical_block_size=8192,physical_block_size=8192
    run_to_end spdk_checks.sh "$1"
}

# power_on ROUND CACHE_MODE
power_on() {
    caches=() devices=()
    cached_drive disk1 "$2"
    cached_drive system
    controller 1
    devices+=(-device "virtio-blk-pci,drive=system,bus=pcie.0")
    boot spdk_power.sh "$1"
}

new_system() {
    disk disk1 8 && disk system 1
    : >"$work/acknowledged"
}

power_cuts() {
    new_system
    for round in $(seq 0 "${CUTS:-30}"); do
        power_on "$round" writeback
        cut_power "$round"
    done
}

unflushed() {
    new_system
    power_on 0 writeback && cut_power 0
    power_on 1 unsafe && cut_power 1
    power_on 2 writeback
    if (cut_power 2) 2>/dev/null; then fail "a drive that ignores flushes has passed"; fi
    grep -q '^verifying' "$work/console" || fail "the start after lost writes failed for another reason"
    kill "${caches[@]}"
    echo "guest: without flushes the test fails: $(grep -a -A 1 '^verifying' "$work/console" | tail -n 1)"
}

for part in "$@"; do
    case $part in
    suite | setup | faults) checks "$part" ;;
    package)
        "$here/../../scripts/install.sh" systemd
        cp "${PACKAGES:?has the packages}"/daos{,-server,-server-spdk,-client,-admin}_*.deb "$work"
        checks package
        ;;
    power) power_cuts ;;
    unflushed) unflushed ;;
    *) fail "there is no part $part" ;;
    esac
done
echo "guest: all passed"
