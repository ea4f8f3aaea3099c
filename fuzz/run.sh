#!/bin/sh
# Fuzzes what is read from media, peers and people, with libFuzzer on the stable toolchain: run.sh SECONDS [TARGET...]
#   store   a target's store: header, log, space maps, trees, records, values, checksums, transactions
#   device  a device of the data tier: superblock, blob table
#   wal     metadata on block devices: superblocks, log, checkpoint
#   control requests to the management service, and its answers
#   messages dRPC, messages of the data plane, letters between replicas of the system database
#   texts   configuration files, arguments of the tools
# Seals and checksums are taken for good (cfg fuzzing) or made anew, so that what is behind them is reached. New inputs go to
# target/fuzz/corpus; those of fuzz/corpus are the small set that is kept. What crashes or hangs is left in target/fuzz.
set -eu
top=$(cd "$(dirname "$0")/.." && pwd)
seconds=${1:?usage: run.sh SECONDS [TARGET...]}
shift
[ $# -gt 0 ] || set -- store device wal control messages texts
out=$top/target/fuzz
passes="-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 -Cllvm-args=-sanitizer-coverage-inline-8bit-counters"
passes="$passes -Cllvm-args=-sanitizer-coverage-pc-table -Cllvm-args=-sanitizer-coverage-trace-compares"
cd "$top/fuzz"
# With --target, build scripts and macros are built without coverage.
host=$(rustc -vV | sed -n 's/^host: //p')
RUSTFLAGS="--cfg fuzzing $passes -Ccodegen-units=1" \
    cargo build -q -p daos-fuzz --features libfuzzer --profile fuzz --target "$host" --target-dir "$out"
for target in "$@"; do
    mkdir -p "$out/corpus/$target"
    case $target in control | messages | texts) longest=1500 ;; *) longest=400 ;; esac
    "$out/$host/fuzz/$target" -max_total_time="$seconds" -timeout=20 -rss_limit_mb=3000 -max_len=$longest -print_final_stats=1 \
        -artifact_prefix="$out/$target-" "$out/corpus/$target" "$top/fuzz/corpus/$target" &
    fuzzer=$!
    # libFuzzer exits without running destructors, so its files in memory are removed here.
    trap 'kill $fuzzer 2>/dev/null || true; rm -rf /dev/shm/daos-fuzz-*-$fuzzer' EXIT
    trap 'exit 130' INT TERM
    wait $fuzzer
    rm -rf /dev/shm/daos-fuzz-*-$fuzzer
done
