#!/usr/bin/env bash
# dfuse.sh STAGE: unmodified programs on a container that dfuse has mounted, on a throw-away system: pjdfstest (what it
# does not pass stands in pjdfstest.toml), tar, git, SQLite, Python, fio, sparse files. LONG=1 does more of each, and runs
# SQLite's speedtest1.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
if [ ! -w /dev/fuse ]; then
    exec "$here/../../scripts/cannot-run.sh" dfuse "this machine has no /dev/fuse"
fi
pjdfstest=$("$here/build.sh" pjdfstest "$stage")
speedtest=
[ "${LONG:-0}" != 1 ] || speedtest=$("$here/build.sh" speedtest "$stage")/speedtest1

cat >"$stage/dfuse-jobs.sh" <<'SH'
. "$SCRIPTS/strict.sh"
pjdfstest=$1 config=$2 speedtest=$3 library=$4
if [ "${LONG:-0}" = 1 ]; then files=10000 commits=50 rows=100000 megabytes=256; else files=200 commits=3 rows=1000 megabytes=2; fi
work=$(mktemp -d)
chmod 755 "$work" # pjdfstest goes there as other users, too
mount=$work/mount
mkdir "$mount"
cleanup() {
    cd /
    fusermount3 -u -z "$mount" 2>/dev/null || true
    rm -rf --one-file-system "$work"
}
trap cleanup EXIT
started=$(date +%s%N)
step() {
    local now
    now=$(date +%s%N)
    echo "dfuse: $1: $(((now - started) / 1000000)) ms"
    started=$(date +%s%N)
}

conforms() { # conforms TITLE [VARIABLE=VALUE]
    if ! env "${@:2}" "$pjdfstest" -c "$config" -p "$mount" >"$work/pjdfstest.log" 2>&1; then
        grep -aE -A1 'FAILED|UNEXPECTEDLY|Summary' "$work/pjdfstest.log" || tail "$work/pjdfstest.log"
        exit 1
    fi
    step "$1, $(sed -n 's/\x1b\[[0-9;]*m//g; s/^Summary: //p' "$work/pjdfstest.log")"
}
if [ "$(id -u)" = 0 ]; then
    dfuse "$mount" "$DAOS_POOL" "$DAOS_CONT" --multi-user
    conforms pjdfstest
    conforms "pjdfstest under libpil4dfs" LD_PRELOAD="$library"
else
    dfuse "$mount" "$DAOS_POOL" "$DAOS_CONT"
    "$SCRIPTS/cannot-run.sh" "pjdfstest on dfuse" "it needs root"
fi

# A tree there and back.
mkdir "$work/tree" "$work/back" "$mount/tree"
for number in $(seq "$files"); do
    folder=$work/tree/$((number % 40))
    [ -d "$folder" ] || mkdir "$folder"
    printf '%*s' $((number % 5000)) "$number" >"$folder/$number"
done
ln -s 1/1 "$work/tree/link"
tar -C "$work/tree" -cf - . | tar -C "$mount/tree" -xf -
tar -C "$mount/tree" -cf - . | tar -C "$work/back" -xf -
diff -r --no-dereference "$work/tree" "$work/back"
(cd "$work/tree" && find . -type f -print0 | sort -z | xargs -0 sha256sum) >"$work/sums"
(cd "$mount/tree" && sha256sum --quiet -c "$work/sums")
rm -r "$mount/tree"
step "tar, $files files there and back"

export GIT_CONFIG_GLOBAL=$work/gitconfig
git config --global user.email test@example.com
git config --global user.name test
git config --global init.defaultBranch main
git config --global --add safe.directory '*'
git init -q "$mount/origin"
cp -r "$work/tree/1" "$mount/origin/"
git -C "$mount/origin" add .
git -C "$mount/origin" commit -qm first
git clone -q "$mount/origin" "$mount/clone"
for number in $(seq "$commits"); do
    echo "$number" >>"$mount/clone/log"
    git -C "$mount/clone" add log
    git -C "$mount/clone" commit -qm "$number"
done
git -C "$mount/clone" push -q origin HEAD:work
git -C "$mount/clone" gc -q
git -C "$mount/clone" fsck --strict --no-dangling
git -C "$mount/origin" fsck --strict --no-dangling
[ "$(git -C "$mount/origin" rev-list --count work)" = $((commits + 1)) ]
step "git, $commits commits"

for mode in delete truncate persist wal; do
    sqlite3 "$mount/$mode.db" >"$work/out" <<SQL
.bail on
PRAGMA journal_mode=$mode;
CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT, value BLOB);
CREATE INDEX names ON t(name);
BEGIN;
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<$rows)
    INSERT INTO t SELECT i, 'name ' || (i * 7919 % $rows), randomblob(i % 200) FROM n;
COMMIT;
DELETE FROM t WHERE id % 3 = 0;
UPDATE t SET name = name || '!' WHERE id % 5 = 0;
BEGIN; DELETE FROM t; ROLLBACK;
VACUUM;
PRAGMA integrity_check;
SELECT count(*) FROM t;
SQL
    [ "$(tr '\n' ' ' <"$work/out")" = "$mode ok $((rows - rows / 3)) " ] || { cat "$work/out"; exit 1; }
done
# Two writers at once: each waits for the other's locks.
for mode in delete wal; do
    for writer in 1 2; do
        for number in $(seq 10); do
            echo "INSERT INTO t(name) VALUES('writer $writer');"
        done | sqlite3 -cmd '.timeout 60000' -bail "$mount/$mode.db" &
        pids[writer]=$!
    done
    wait "${pids[1]}"
    wait "${pids[2]}"
    [ "$(sqlite3 "$mount/$mode.db" "SELECT count(*) FROM t WHERE name LIKE 'writer %'; PRAGMA integrity_check" |
        tr '\n' ' ')" = "20 ok " ]
done
step "sqlite, $rows rows in four journal modes, two writers"
if [ -n "$speedtest" ]; then
    "$speedtest" --size 100 --verify "$mount/speed.db" >"$work/out"
    [ "$(sqlite3 "$mount/speed.db" 'PRAGMA integrity_check')" = ok ]
    step "sqlite's speedtest1 at its full size: $(grep TOTAL "$work/out" | tr -s ' .')"
fi

# 4 KiB of data in 100 MiB: what it takes, where it is, and a copy that is as sparse.
truncate -s 100M "$mount/sparse"
dd if=/dev/urandom of="$mount/sparse" bs=4k count=1 seek=12800 conv=notrunc status=none
cp "$mount/sparse" "$mount/copy"
cmp "$mount/sparse" "$mount/copy"
for file in sparse copy; do
    [ "$(du -k "$mount/$file" | cut -f1)" -le 8 ] || { du -k "$mount/$file"; exit 1; }
done
python3 - "$mount/sparse" <<'PY'
import os, sys
file = os.open(sys.argv[1], os.O_RDONLY)
end, data = 100 << 20, 12800 * 4096
assert os.lseek(file, 0, os.SEEK_DATA) == data and os.lseek(file, data, os.SEEK_HOLE) == data + 4096
assert os.lseek(file, 5, os.SEEK_HOLE) == 5
assert os.lseek(file, end - 1, os.SEEK_HOLE) == end
try:
    os.lseek(file, data + 4096, os.SEEK_DATA)
    raise AssertionError("data in the last hole")
except OSError:
    pass
PY
step "sparse files"

python3 - "$mount" <<'PY'
import mmap, os, random, shutil, sys, tempfile
folder = tempfile.mkdtemp(dir=sys.argv[1])
random.seed(7)
model = bytearray(random.randbytes(3_000_000))
path = os.path.join(folder, "data")
with open(path, "wb") as file:
    file.write(model)
with open(path, "r+b") as file:
    for _ in range(300):
        at, piece = random.randrange(len(model)), random.randbytes(random.randrange(1, 9000))
        file.seek(at)
        file.write(piece)
        model[at:at + len(piece)] = piece
    file.flush()
    with mmap.mmap(file.fileno(), 0) as view:
        assert view[:] == model
        view[5_000:5_010] = b"0123456789"
        model[5_000:5_010] = b"0123456789"
        view.flush()
assert open(path, "rb").read() == model
os.truncate(path, 1_234_567)
assert open(path, "rb").read() == model[:1_234_567]
os.setxattr(path, "user.note", b"x" * 3000)
assert os.getxattr(path, "user.note") == b"x" * 3000 and os.listxattr(path) == ["user.note"]
os.rename(path, path + "2")
shutil.copy2(path + "2", path)
assert os.stat(path).st_mtime_ns == os.stat(path + "2").st_mtime_ns
shutil.rmtree(folder)
PY
step "python"

cd "$work" # fio leaves files where it runs
for engine in psync mmap; do
    for order in write randwrite; do
        fio --name="$engine-$order" --directory="$mount" --ioengine="$engine" --rw="$order" --bs=16k --size="${megabytes}m" \
            --numjobs=2 --verify=crc32c --do_verify=1 --verify_fatal=1 --group_reporting --output="$work/fio.out" ||
            { cat "$work/fio.out"; exit 1; }
        rm "$mount/$engine-$order".*
    done
done
fio --name=direct --directory="$mount" --ioengine=psync --direct=1 --rw=write --bs=1m --size="${megabytes}m" --verify=crc32c \
    --do_verify=1 --verify_fatal=1 --output="$work/fio.out" || { cat "$work/fio.out"; exit 1; }
step "fio, psync, mmap and direct, verified"

fusermount3 -u "$mount"
for _ in $(seq 600); do
    pgrep -f "dfuse .*$mount" >/dev/null || break
    sleep 0.1
done
if pgrep -af "dfuse .*$mount"; then fail "dfuse still runs after the unmount"; fi
step "unmounted"
SH
SCRIPTS=$here/../../scripts "$stage/bin/daos_server" dev -- bash "$stage/dfuse-jobs.sh" "$pjdfstest/pjdfstest" "$here/pjdfstest.toml" "$speedtest" \
    "$stage/lib/libpil4dfs.so"
echo "dfuse: all passed"
