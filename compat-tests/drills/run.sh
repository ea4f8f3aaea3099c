#!/usr/bin/env bash
# run.sh STAGE [DRILL]...: runs drills, or all. Each has namespaces of its own, so that nothing outlives it. KEEP=1 keeps the logs.
# DRILLS_FILE names another file of drills than drills.py.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(dirname "$(realpath "$0")")
if [ "$(id -u)" != 0 ] || [ ! -e /dev/loop-control ]; then
    exec "$here/../../scripts/cannot-run.sh" drills "they need root and loop devices"
fi
"$here/../../scripts/install.sh" e2fsprogs iproute2 mount nftables procps
# In memory: the times of a drill are those of the faults, not of a disk that four hosts share.
work=$(mktemp -d -p /dev/shm drills.XXXXXX)
programs=$(mktemp -d)
trap 'rm -rf "$programs"; [ -n "${KEEP:-}" ] || rm -rf "$work"' EXIT
for program in load records; do
    cc -O1 -Wall -Werror "$here/$program.c" -I"$stage/include" -L"$stage/lib" -ldfs -ldaos -lgurt -o "$programs/$program"
done
cc -O1 -Wall -Werror -shared -fPIC "$here/clock.c" -o "$programs/clock.so"
export PATH=$stage/bin:$programs:$PATH LD_LIBRARY_PATH=$stage/lib PYTHONPATH=$here/../launcher PYTHONDONTWRITEBYTECODE=1
export RUNBOOKS="$here/../../docs/runbooks.md"
file=$here/${DRILLS_FILE:-drills.py}
all=$(python3 "$file")
read -ra drills <<<"${*:-$all}"
failed=0
for drill in "${drills[@]}"; do
    mkdir "$work/$drill"
    # The shell stays the first process, which reaps the engines of crashed hosts. It detaches its copies of other tests' mounts,
    # which would keep their dfuse running.
    unshare --mount --net --pid --fork --kill-child --mount-proc \
        bash -c 'umount -acil -t fuse.daos; mount -t sysfs none /sys && ip link set lo up && python3 "$@"; exit $?' \
        - "$file" "$drill" "$work/$drill" || failed=$((failed + 1))
    find "$work/$drill" -type f ! -name '*.log' ! -name '*.out' -delete
done
echo "drills: $((${#drills[@]} - failed)) passed, $failed failed"
[ "$failed" = 0 ]
