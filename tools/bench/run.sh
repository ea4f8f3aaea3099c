#!/usr/bin/env bash
# run.sh STAGE [PART...]: measures the parts, by default all, beside their limits and peers; puts the figures into
# target/bench/results.json and prints them. Fails when something can't be measured. `daos_bench measure --help` names the parts.
#   VOS_KEYS=10000000   dkeys in the store of part `store`: 4.5 GiB and a minute more
#   SCALE=10            size of part `scale` in percent
#   UPSTREAM=PREFIX     an installation of upstream, for the parts `disk`, `memory` and `redundant`
# Those, `mounts`, `kvcache` and `maintenance` run only if they are named: they need root, `mounts` installs CephFS and MooseFS, and
# `kvcache` LMCache (peers/compare.py).
# What a part needs beside the system is installed (Redis, RocksDB) or built (fio with its dfs engine, once).
. "$(dirname "$0")/../../scripts/strict.sh"
tree=$(realpath "$(dirname "$0")/../..")
stage=$(realpath "$1")
shift
cd "$tree"
results=$tree/target/bench/results.json
mkdir -p target/bench
whole=
if [ $# = 0 ]; then
    set -- durable objects kv files fio checksums aggregation start connections engine fairness redundancy scale erasure store rocksdb cores
    whole=--whole
    rm -f "$results"
fi

# The parts on three engines with metadata on SSD; with one target, so that nothing else polls; with two, as the limits are given; with a data tier; with six engines;
# with three, of which one is killed; without a system.
ssd=() one=() two=() tier=() six=() three=() alone=() peers=()
for part in "$@"; do
    case $part in
    durable) ssd+=("$part") ;;
    disk | memory | redundant | mounts | kvcache | maintenance) peers+=("$part") ;;
    engine) two+=("$part") ;;
    fairness) tier+=("$part") ;;
    redundancy) six+=("$part") ;;
    scale) three+=("$part") ;;
    erasure | store | rocksdb | cores) alone+=("$part") ;;
    *) one+=("$part") ;;
    esac
    case $part in
    kv) scripts/install.sh redis-server ;;
    kvcache)
        compat-tests/consumers/environment.sh ai
        export LMCACHE_PYTHON=${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}/ai-python/bin/python
        ;;
    start)
        # A program of users': this one would load more libraries.
        export START_CLIENT=$tree/target/bench/start_client
        cc -O2 -Wall -Werror -o "$START_CLIENT" tools/bench/start.c -I"$stage/include" -L"$stage/lib" -ldaos -lgurt
        ;;
    rocksdb)
        scripts/install.sh librocksdb-dev
        export ROCKSDB_BENCH=$tree/target/bench/rocksdb_bench
        cc -O2 -Wall -Werror -o "$ROCKSDB_BENCH" tools/bench/rocksdb.c -lrocksdb
        ;;
    fio)
        scripts/install.sh fio nbdkit
        FIO=$(compat-tests/consumers/build.sh fio "$stage")/fio && export FIO
        ;;
    esac
done

# Free memory in small pieces makes huge pages expensive.
{ echo 1 >/proc/sys/vm/compact_memory; } 2>/dev/null || true
# On tmpfs where there is one, with huge pages where it may be mounted: class ram with scm_hugepages_disabled: false.
[ -w /dev/shm ] && export TMPDIR=/dev/shm
memory=$(mktemp -d) dir=()
if mount -t tmpfs -o huge=always,size=90% tmpfs "$memory" 2>/dev/null; then
    export TMPDIR=$memory
    dir=(--dir "$memory/dev")
    trap 'umount "$memory" && rmdir "$memory"' EXIT
    trap 'exit 143' TERM
else
    rmdir "$memory"
fi

export LD_LIBRARY_PATH=$stage/lib${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH} PATH=$stage/bin:$PATH
# As a site's engines do, these take their memory before the first write.
export DAOS_THIN_MEMORY=0
status=0
bench=(daos_bench measure --results "$results")
[ ${#ssd[@]} = 0 ] ||
    TMPDIR=$tree/target/bench daos_server dev --engines 3 --targets 1 --size 512M --data-size 2500M --md-on-ssd -- "${bench[@]}" "${ssd[@]}" ||
    status=1
# Without a data tier: a medium would be a limit of its own.
[ ${#one[@]} = 0 ] ||
    daos_server dev "${dir[@]}" --targets 1 --size 6G --data-size 0 -- "${bench[@]}" "${one[@]}" || status=1
rm -rf "$memory/dev"
[ ${#two[@]} = 0 ] || daos_server dev "${dir[@]}" --targets 2 -- "${bench[@]}" "${two[@]}" || status=1
rm -rf "$memory/dev"
# On a disk: what the engine reads from it is counted.
[ ${#tier[@]} = 0 ] ||
    TMPDIR=$tree/target/bench daos_server dev --targets 1 --size 1G --data-size 6G -- "${bench[@]}" "${tier[@]}" || status=1
[ ${#six[@]} = 0 ] ||
    daos_server dev "${dir[@]}" --engines 6 --targets 1 --size 512M --data-size 0 -- "${bench[@]}" "${six[@]}" || status=1
rm -rf "$memory/dev"
[ ${#three[@]} = 0 ] ||
    daos_server dev "${dir[@]}" --engines 3 --targets 1 --size 64M --data-size 0 -- "${bench[@]}" "${three[@]}" || status=1
rm -rf "$memory/dev"
[ ${#alone[@]} = 0 ] || "${bench[@]}" "${alone[@]}" || status=1
[ $# = ${#peers[@]} ] || daos_bench table --results "$results" $whole || status=1
for part in "${peers[@]}"; do
    TMPDIR=/var/tmp python3 -B tools/bench/peers/compare.py "$part" || status=1
done
[ $status = 0 ] || echo "bench: NOT EVERYTHING COULD BE MEASURED: see the messages above" >&2
exit $status
