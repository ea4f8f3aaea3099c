#!/usr/bin/env bash
# pil4dfs.sh STAGE: heavier programs, unchanged, on a container below a folder through libpil4dfs.so: an archive of 2,000
# files (FILES=10000 for a long run) in, checked and out again; a program built there by make; fio's psync and mmap engines
# with verification; pjdfstest (what it does not pass stands in pjdfstest_pil4dfs.toml).
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
fio=$("$here/build.sh" fio "$stage")/fio
pjdfstest=$("$here/build.sh" pjdfstest "$stage")/pjdfstest

cat >"$stage/pil4dfs-jobs.sh" <<'SH'
. "$SCRIPTS/strict.sh"
fio=$1 library=$2 pjdfstest=$3 config=$4
work=$(mktemp -d)
chmod 755 "$work" # pjdfstest goes there as other users, too
trap 'rm -rf "$work"' EXIT
mkdir "$work/mount" "$work/files"
export D_IL_MOUNT_POINT=$work/mount D_IL_POOL=$DAOS_POOL D_IL_CONTAINER=$DAOS_CONT
on() { LD_PRELOAD=$library "$@"; }
took() { echo "pil4dfs: $1 in $((SECONDS - started)) s"; started=$SECONDS; }
started=$SECONDS

for ((file = 0; file < ${FILES:-2000}; file++)); do
    folder=$work/files/$((file / 100))
    [ -d "$folder" ] || mkdir "$folder"
    echo "$file $RANDOM" >"$folder/$file"
done
tar -C "$work" -cf "$work/in.tar" files
on tar -C "$work/mount" -xf "$work/in.tar"
took "files from an archive"
on tar -C "$work/mount" -cf "$work/out.tar" files
mkdir "$work/back"
tar -C "$work/back" -xf "$work/out.tar"
diff -r "$work/files" "$work/back/files"
took "and into another"
(cd "$work" && find files -type f -print0 | sort -z | xargs -0 sha256sum) >"$work/sums"
(cd "$work" && LD_PRELOAD=$library sh -c 'cd mount && sha256sum --quiet -c ../sums')
took "checksums"
on rm -r "$work/mount/files"
took "and removed"

cat >"$work/build.sh" <<'END'
set -e
mkdir "$D_IL_MOUNT_POINT/build" && cd "$D_IL_MOUNT_POINT/build"
printf 'int one(void) { return 1; }\n' >one.c
printf '#include <stdio.h>\nint one(void);\nint main(void) { printf("built %%d\\n", one()); }\n' >main.c
printf 'program: one.o main.o\n\tcc -o $@ $^\n' >Makefile
make -s && ./program
END
[ "$(on bash "$work/build.sh")" = "built 1" ]
took "a program built and run"

cd "$work"
for job in "psync --thread=0 --numjobs=4 --rw=randwrite --bs=4k --size=2m" "psync --thread=1 --numjobs=4 --rw=write --bs=64k --size=8m" \
    "psync --thread=1 --numjobs=1 --rw=write --bs=1m --size=64m" "mmap --thread=0 --numjobs=1 --rw=randwrite --bs=4k --size=2m"; do
    # shellcheck disable=SC2086 # words
    on "$fio" --name=verify --directory="$work/mount" --verify=crc32c --do_verify=1 --group_reporting --output="$work/fio.out" \
        --ioengine=$job || { cat "$work/fio.out"; exit 1; }
    if grep -qE 'err= *[1-9]|verify: bad|verify failed' "$work/fio.out"; then
        cat "$work/fio.out"
        exit 1
    fi
    on sh -c 'rm "$D_IL_MOUNT_POINT"/verify*'
done
took "fio"

[ "$(id -u)" = 0 ] || { "$SCRIPTS/cannot-run.sh" "pjdfstest under libpil4dfs" "it needs root"; exit; }
# The names of all cases come from a run on the local file system. Left out are paths of 4095 bytes, which take a
# second or two each.
plain() { sed 's/\x1b\[[0-9;]*m//g' "$1"; }
"$pjdfstest" -c "$config" -p "$work" >"$work/pjdfstest.log" 2>&1 || true
mapfile -t cases < <(plain "$work/pjdfstest.log" | grep -oE '^[a-z0-9_]+(::[a-z0-9_]+)+' | grep -vE enametoolong_path)
[ "${#cases[@]}" -gt 300 ]
if ! on "$pjdfstest" -c "$config" -p "$work/mount" "${cases[@]}" >"$work/pjdfstest.log" 2>&1; then
    plain "$work/pjdfstest.log" | grep -aE -A1 'FAILED|UNEXPECTEDLY|Summary'
    exit 1
fi
took "pjdfstest, $(plain "$work/pjdfstest.log" | sed -n 's/^Summary: //p')"
SH
SCRIPTS=$here/../../scripts "$stage/bin/daos_server" dev -- bash "$stage/pil4dfs-jobs.sh" "$fio" "$stage/lib/libpil4dfs.so" "$pjdfstest" \
    "$here/pjdfstest_pil4dfs.toml"
echo "pil4dfs: all passed"
