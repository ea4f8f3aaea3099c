#!/usr/bin/env bash
# aio.sh STAGE: a system of 32 targets whose engine reaches its file through SPDK's aio driver: kill -9 under load, a clean stop, a bus
# error, and the same file through the kernel. That many targets need 45 GB of free disk.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
export PATH=$stage/bin:$PATH LD_LIBRARY_PATH=$stage/lib

await() { # await WHAT COMMAND...
    local deadline=$((SECONDS + 120))
    until "${@:2}" >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || fail "timed out: $1"
        sleep 0.2
    done
}

has_written() { [ "$(wc -l <acknowledged)" -ge "$1" ]; }

await_writes() { await "writes" has_written $(($(wc -l <acknowledged) + 300)); }

verify() {
    cut -d ' ' -f 2 acknowledged >numbers
    ./records verify numbers
}

under_load() {
    local signal
    ./records write 1 >acknowledged 2>errors &
    for signal in KILL KILL BUS; do
        await_writes
        engine=$(pgrep -P $PPID daos_engine)
        grep -qsx spdk "/proc/$engine"/task/*/comm || fail "the engine doesn't use SPDK"
        kill -"$signal" "$engine"
        await "the engine's end by SIG$signal" test ! -e "/proc/$engine"
    done
    await_writes
    kill $!
    verify
    head -c 40M /dev/urandom >file
    daos container create "$DAOS_POOL" wide --type POSIX --file-oclass SX --chunk-size 128KiB >/dev/null
    daos filesystem copy --src file --dst "daos://$DAOS_POOL/wide" >/dev/null
    daos filesystem copy --src "daos://$DAOS_POOL/wide/file" --dst copy >/dev/null
    cmp file copy
}

if [ $# -gt 1 ]; then
    "$2"
    exit
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
cc -O2 -I"$stage/include" -L"$stage/lib" "$here/../c/records.c" -ldaos -lgurt -o records
# A server takes the engine beside it. This one changes the device's class and path first.
mkdir bin
cp "$stage/bin/daos_server" bin
cat >bin/daos_engine <<END
#!/usr/bin/env bash
for word; do [[ \$word != *daos_nvme.conf ]] || sed -i 's|"file"|"nvme"|; s|"$work/dev/data|"aio:$work/dev/data|' "\$word"; done
exec "$stage/bin/daos_engine" "\$@"
END
chmod +x bin/daos_engine

system=(dev --dir "$work/dev" --targets 32 --size 1G --data-size 41GiB --md-on-ssd --cont box)
daos_server "${system[@]}" -- true
bin/daos_server "${system[@]}" -- "$here/aio.sh" "$stage" under_load
if grep -E 'SEGV|ABRT|panicked' dev/log/*; then fail "an engine has crashed"; fi
daos_server "${system[@]}" -- "$here/aio.sh" "$stage" verify
echo "SPDK on aio: all passed"
