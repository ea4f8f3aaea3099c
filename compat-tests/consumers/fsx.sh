#!/usr/bin/env bash
# fsx.sh STAGE: the file system exerciser (the crate fsx), with mappings, holes and copies, for OPERATIONS (1000000) operations on dfuse,
# under each interception library over a mount, and under libpil4dfs without one. WAYS names some of those; SEED sets the operations.
. "$(dirname "$0")/../../scripts/strict.sh"
here=$(realpath "$(dirname "$0")")
stage=$(realpath "$1")
if [ -z "${FSX:-}" ]; then
    [ -e /dev/fuse ] || exec "$here/../../scripts/cannot-run.sh" fsx "this machine has no /dev/fuse"
    root=${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}/fsx
    [ -x "$root/bin/fsx" ] || cargo install --quiet --locked --root "$root" fsx@0.3.2
    FSX=$root/bin/fsx exec "$stage/bin/daos_server" dev --size 2G --data-size 0 -- "$0" "$stage"
fi

work=$(mktemp -d)
trap 'fusermount3 -u -z "$work/mount"; rm -rf --one-file-system "$work"' EXIT
mkdir "$work/mount"
dfuse "$work/mount" "$DAOS_POOL" "$DAOS_CONT"
cat >"$work/fsx.toml" <<'END'
nomsyncafterwrite = true
[weights]
close_open = 1
read = 10
write = 10
mapread = 10
mapwrite = 10
invalidate = 1
truncate = 2
fsync = 1
fdatasync = 1
posix_fallocate = 1
punch_hole = 1
copy_file_range = 1
END
# Operations of one process. fsx never unmaps what it maps for reading, and the kernel allows 65,530 mappings.
run=5000
for way in ${WAYS:-dfuse libioil libpil4dfs alone}; do
    directory=$work/mount started=$SECONDS
    case $way in
    dfuse) variables=() ;;
    alone)
        directory=$work/alone
        variables=("LD_PRELOAD=$stage/lib/libpil4dfs.so" "D_IL_MOUNT_POINT=$directory" "D_IL_POOL=$DAOS_POOL" "D_IL_CONTAINER=$DAOS_CONT")
        ;;
    *) variables=("LD_PRELOAD=$stage/lib/$way.so") ;;
    esac
    for ((count = 0; count < ${OPERATIONS:-1000000}; count += run)); do
        env "${variables[@]}" "$FSX" -f "$work/fsx.toml" -N "$run" -S $((${SEED:-1} + count)) -P "$work" "$directory/$way" \
            >"$work/log" 2>&1 || { tail -n 30 "$work/log"; echo "fsx: $way failed with SEED=$((${SEED:-1} + count))"; exit 1; }
    done
    echo "fsx: $way: $count operations in $((SECONDS - started)) s"
done
