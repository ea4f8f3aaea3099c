# shellcheck shell=bash
# On the host: what the scripts that boot a guest share. They set `stage` and `here` before, add to `machine`, and set `devices`.
"${here:?}/../../scripts/install.sh" qemu-system-x86 nbdkit busybox-static cpio kmod iproute2 e2fsprogs
image=$("$here/image.sh")
work=$(mktemp -d)
trap 'exec 2>/dev/null; jobs -p | xargs -r kill -KILL || true; rm -rf "$work"' EXIT

# The host's root is read-only to the guest; only $work is writable.
machine=(qemu-system-x86_64 -accel "tcg,thread=multi" -cpu max -smp 2 -nic none -display none -no-reboot
    -kernel "$image/vmlinuz" -initrd "$image/initrd"
    -fsdev "local,id=root,path=/,security_model=none,readonly=on,multidevs=remap" -device "virtio-9p-pci,fsdev=root,mount_tag=root"
    -fsdev "local,id=work,path=$work,security_model=none" -device "virtio-9p-pci,fsdev=work,mount_tag=work")
devices=()
kernel_options=""

# compile SOURCE...: programs are built here, since the guest computes some twenty times slower.
compile() {
    local source
    for source; do
        cc -O2 -I"${stage:?}/include" -L"$stage/lib" "$here/../../$source" -ldfs -ldaos -ldaos_common -lgurt -o "$work/$(basename "$source" .c)"
    done
}

# boot SCRIPT ARGUMENT: runs a script of this directory in the guest, in the background; the console is $work/console. QEMU's monitor
# gets the lines that the guest appends to /guest/monitor.
boot() {
    rm -f "$work/passed"
    : >"$work/console"
    : >"$work/monitor"
    printf '%q ' env "STAGE=$stage" "MODULES=$image" "WORK=$work" bash "$here/$1" "$2" >"$work/command"
    "${machine[@]}" "${devices[@]}" -serial "file:$work/console" -append "console=ttyS0 quiet panic=-1 $kernel_options" \
        -monitor stdio < <(tail --pid=$$ -f "$work/monitor") >"$work/monitor.out" &
    guest=$!
}

fail() {
    tail -n 60 "$work/console" >&2
    echo "guest: $1" >&2
    exit 1
}

# run_to_end SCRIPT PART: boots, and shows what passes.
run_to_end() {
    boot "$@"
    timeout 3600 tail --pid="$guest" -n +1 -f "$work/console" | sed -un "s/^== /guest: $2: /p" || fail "$2 did not end"
    [ -e "$work/passed" ] || fail "$2 failed"
}

# disk NAME GIB: a blank one.
disk() {
    rm -f "$work/$1"
    truncate -s "$2G" "$work/$1"
}

# cached_drive NAME [MODE]: adds a drive whose volatile cache is nbdkit's: killing that loses what wasn't flushed. In the mode `unsafe` it
# ignores flushes.
cached_drive() {
    rm -f "$work/$1.socket"
    nbdkit --foreground --unix "$work/$1.socket" --filter=cache file "$work/$1" "cache=${2:-writeback}" &
    caches+=($!)
    until [ -S "$work/$1.socket" ]; do sleep 0.1; done
    devices+=(-drive "driver=nbd,server.type=unix,server.path=$work/$1.socket,if=none,id=$1")
}

# cut_power ROUND: once the guest has had some records acknowledged, which are added to $work/acknowledged.
cut_power() {
    local wanted=$((20 + RANDOM % 100)) deadline=$((SECONDS + 900))
    until [ "$(grep -c '^ack ' "$work/console")" -ge "$wanted" ]; do
        { [ -d "/proc/$guest" ] && [ "$SECONDS" -lt "$deadline" ]; } || fail "start $1 failed"
        sleep 0.1
    done
    kill -STOP "$guest"
    kill -KILL "${caches[@]}" "$guest"
    wait "${caches[@]}" "$guest" 2>/dev/null || true
    sed -n "s/^== /guest: after $1 power cuts: /p" "$work/console"
    # Only whole lines: the cut may have come in the middle of one.
    sed -n 's/^ack \([0-9]*\)\r$/\1/p' "$work/console" >>"$work/acknowledged"
}
