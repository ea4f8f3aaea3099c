#!/usr/bin/env bash
# run.sh STAGE [PART...]: DAOS on emulated RDMA, NVMe and persistent memory, in a QEMU guest without a network.
# The parts are ram, dcpm, kdev and nvme (checks.sh), and power: CUTS (30) power cuts under load, on NVMe with a volatile cache.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
[ $# -gt 0 ] || set -- ram dcpm kdev nvme power
"$here/../../scripts/install.sh" ibverbs-providers libfabric1 ndctl
# shellcheck source=compat-tests/guest/host.sh
. "$here/host.sh"
cp "$("$here/../consumers/build.sh" fio "$stage")/fio" "${API_MODELS:?names the program api-models}" "$work"
compile demo/demo.c compat-tests/c/records.c compat-tests/c/libfabric/transfers.c

# Two NUMA nodes, each with a PCI bus of its own.
machine+=(-machine "q35,nvdimm=on" -m "8G,slots=2,maxmem=32G")
for node in 0 1; do
    machine+=(-object "memory-backend-ram,id=memory$node,size=4G" -numa "node,nodeid=$node,cpus=$node,memdev=memory$node"
        -device "pxb-pcie,id=bus$node,bus=pcie.0,bus_nr=$((128 + 64 * node)),numa_node=$node"
        -device "pcie-root-port,id=port$node,bus=bus$node,chassis=$node")
done

storage_class() {
    devices=()
    for node in 0 1; do
        disk "disk$node" 6
        drive=(-drive "file=$work/disk$node,format=raw,if=none,id=disk$node,discard=unmap")
        case $1 in
        ram) ;;
        dcpm) devices+=(-object "memory-backend-file,id=disk$node,mem-path=$work/disk$node,size=6G,share=on"
            -device "nvdimm,memdev=disk$node,node=$node") ;;
        kdev) devices+=("${drive[@]}" -device "virtio-blk-pci,drive=disk$node,bus=port$node") ;;
        nvme) devices+=("${drive[@]}" -device "nvme,drive=disk$node,serial=disk$node,bus=port$node") ;;
        *) fail "there is no part $1" ;;
        esac
    done
    run_to_end checks.sh "$1"
}

power_on() {
    caches=() devices=()
    for name in disk0 disk1 system probe; do cached_drive "$name"; done
    devices+=(-device "nvme,drive=disk0,serial=disk0,bus=port0" -device "nvme,drive=disk1,serial=disk1,bus=port1"
        -device "virtio-blk-pci,drive=system,bus=pcie.0" -device "virtio-blk-pci,drive=probe,bus=pcie.0")
    boot power.sh "$1"
}

power_cuts() {
    disk disk0 6 && disk disk1 6 && disk system 1 && disk probe 1
    : >"$work/acknowledged"
    for round in $(seq 0 "${CUTS:-30}"); do
        power_on "$round"
        cut_power "$round"
    done
}

for part in "$@"; do
    if [ "$part" = power ]; then power_cuts; else storage_class "$part"; fi
done
echo "guest: all passed"
