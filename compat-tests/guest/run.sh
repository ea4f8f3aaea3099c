#!/usr/bin/env bash
# run.sh STAGE [PART...]: DAOS on emulated RDMA, NVMe and persistent memory, in a QEMU guest without a network.
# The parts are ram, dcpm, kdev and nvme (checks.sh), and power: CUTS (30) power cuts under load, on NVMe with a volatile cache.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
[ $# -gt 0 ] || set -- ram dcpm kdev nvme power
"$here/../../scripts/install.sh" qemu-system-x86 nbdkit busybox-static cpio kmod iproute2 ibverbs-providers libfabric1 ndctl e2fsprogs
image=$("$here/image.sh")
work=$(mktemp -d)
trap 'exec 2>/dev/null; jobs -p | xargs -r kill -KILL || true; rm -rf "$work"' EXIT

# Programs are built here: the guest computes some twenty times slower.
cp "$("$here/../consumers/build.sh" fio "$stage")/fio" "${API_MODELS:?names the program api-models}" "$work"
for source in demo/demo.c compat-tests/c/records.c compat-tests/c/libfabric/transfers.c; do
    cc -O2 -I"$stage/include" -L"$stage/lib" "$here/../../$source" -ldfs -ldaos -ldaos_common -lgurt -o "$work/$(basename "$source" .c)"
done

# Two NUMA nodes, each with a PCI bus of its own. The host's root is read-only to the guest; only $work is writable.
machine=(qemu-system-x86_64 -accel "tcg,thread=multi" -machine "q35,nvdimm=on" -cpu max -smp 2 -m "8G,slots=2,maxmem=32G" -nic none
    -display none -no-reboot -kernel "$image/vmlinuz" -initrd "$image/initrd"
    -fsdev "local,id=root,path=/,security_model=none,readonly=on,multidevs=remap" -device "virtio-9p-pci,fsdev=root,mount_tag=root"
    -fsdev "local,id=work,path=$work,security_model=none" -device "virtio-9p-pci,fsdev=work,mount_tag=work")
for node in 0 1; do
    machine+=(-object "memory-backend-ram,id=memory$node,size=4G" -numa "node,nodeid=$node,cpus=$node,memdev=memory$node"
        -device "pxb-pcie,id=bus$node,bus=pcie.0,bus_nr=$((128 + 64 * node)),numa_node=$node"
        -device "pcie-root-port,id=port$node,bus=bus$node,chassis=$node")
done

# boot SCRIPT ARGUMENT: runs a script of this directory in the guest, in the background; the console is $work/console.
boot() {
    rm -f "$work/passed"
    : >"$work/console"
    printf '%q ' env "STAGE=$stage" "MODULES=$image" bash "$here/$1" "$2" >"$work/command"
    "${machine[@]}" "${devices[@]}" -serial "file:$work/console" -append "console=ttyS0 quiet panic=-1" &
    guest=$!
}

fail() {
    tail -n 60 "$work/console" >&2
    echo "guest: $1" >&2
    exit 1
}

# disk NAME GIB: a blank one.
disk() {
    rm -f "$work/$1"
    truncate -s "$2G" "$work/$1"
}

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
    boot checks.sh "$1"
    timeout 3600 tail --pid="$guest" -n +1 -f "$work/console" | sed -un "s/^== /guest: $1: /p" || fail "$1 did not end"
    [ -e "$work/passed" ] || fail "$1 failed"
}

# nbdkit's write-back cache is the drives' volatile cache: killing it loses what wasn't flushed.
power_on() {
    caches=() devices=()
    for name in disk0 disk1 system probe; do
        rm -f "$work/$name.socket"
        nbdkit --foreground --unix "$work/$name.socket" --filter=cache file "$work/$name" cache=writeback &
        caches+=($!)
        until [ -S "$work/$name.socket" ]; do sleep 0.1; done
        devices+=(-drive "driver=nbd,server.type=unix,server.path=$work/$name.socket,if=none,id=$name")
    done
    devices+=(-device "nvme,drive=disk0,serial=disk0,bus=port0" -device "nvme,drive=disk1,serial=disk1,bus=port1"
        -device "virtio-blk-pci,drive=system,bus=pcie.0" -device "virtio-blk-pci,drive=probe,bus=pcie.0")
    boot power.sh "$1"
}

power_cuts() {
    disk disk0 6 && disk disk1 6 && disk system 1 && disk probe 1
    : >"$work/acknowledged"
    for round in $(seq 0 "${CUTS:-30}"); do
        power_on "$round"
        wanted=$((20 + RANDOM % 100)) deadline=$((SECONDS + 900))
        until [ "$(grep -c '^ack ' "$work/console")" -ge "$wanted" ]; do
            { [ -d "/proc/$guest" ] && [ "$SECONDS" -lt "$deadline" ]; } || fail "start $round failed"
            sleep 0.1
        done
        kill -STOP "$guest"
        kill -KILL "${caches[@]}" "$guest"
        wait 2>/dev/null
        sed -n "s/^== /guest: after $round power cuts: /p" "$work/console"
        # Only whole lines: the cut may have come in the middle of one.
        sed -n 's/^ack \([0-9]*\)\r$/\1/p' "$work/console" >>"$work/acknowledged"
    done
}

for part in "$@"; do
    if [ "$part" = power ]; then power_cuts; else storage_class "$part"; fi
done
echo "guest: all passed"
