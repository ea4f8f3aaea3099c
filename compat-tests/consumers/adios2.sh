#!/usr/bin/env bash
# adios2.sh STAGE: ADIOS2 2.10.2's DAOS engine, unchanged, on a throw-away system: rank 0 connects and shares its handles
# over MPI, each rank writes the metadata of its steps to one key-value object, another program reads them back.
#
# ADIOS2 has no tests of this engine; these are its general ones, which take an engine's name, as far as the engine can
# do what they ask: it reads in steps only, one object at a time, and no attributes. What the released engine gets wrong on any DAOS
# system is put right by adios2_init.cpp, which is loaded before it. It wants a pool and a container of fixed names and
# a folder ./share for the object's id; the bulk of the data goes to files.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
mpich=$("$here/build.sh" mpich "$stage")
adios2=$("$here/build.sh" adios2 "$stage")

cat >"$stage/adios2-tests.sh" <<'SH'
set -uo pipefail
mpich=$1 adios2=$2
export LD_LIBRARY_PATH=$mpich/lib:${LD_LIBRARY_PATH:-}
daos container create pool_ranjansv adios-daos-engine-cont >/dev/null || exit 1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
passed=0 failed=0

ranks() { # ranks N COMMAND...
    local n=$1
    shift
    timeout 120 "$mpich/bin/mpiexec" -n "$n" env LD_PRELOAD="$adios2/lib/adios2_init.so" "$@" >>"$work/out" 2>&1
}

fresh() { # each test in a folder of its own
    rm -rf "$work/run"
    mkdir -p "$work/run/share"
    cd "$work/run"
    : >"$work/out"
}

report() { # report TITLE STATUS
    # The engine prints what it puts and gets: a test that bypassed it would not.
    if [ "$2" = 0 ] && grep -q 'Metadata size = ' "$work/out" && grep -q 'ThisMDSize = ' "$work/out" \
        && ! grep -q 'FAILED' "$work/out"; then
        passed=$((passed + 1))
        printf 'ADIOS2: %-44s passed (%s keys written, %s read)\n' "$1" "$(grep -c 'Metadata size = ' "$work/out")" \
            "$(grep -c 'ThisMDSize = ' "$work/out")"
    else
        failed=$((failed + 1))
        echo "-- ADIOS2: $1 failed:"
        grep -vE '^(key = |Printing|Rank = |[-0-9 ]*$)|::EndStep\(\)' "$work/out" | tail -25
    fi
}

for n in 1 2; do
    fresh
    status=0
    # Left out: ReaderWriterDefineVariable has two objects open at once, and the engine knows the newest one only.
    ranks $n "$adios2/bin/Test.Engine.BP.WriteReadAsStreamADIOS2.MPI" daos --gtest_filter=-*ReaderWriterDefineVariable || status=$?
    report "written and read as a stream, ranks: $n" $status
done
for pair in "1 1" "2 1" "1 2" "2 2"; do
    read -r writers readers <<<"$pair"
    fresh
    status=0
    ranks "$writers" "$adios2/bin/TestCommonWrite" --engine daos --filename common.bp || status=$?
    [ $status != 0 ] || ranks "$readers" "$adios2/bin/TestCommonRead" --engine daos --filename common.bp || status=$?
    report "programs in turn, writers: $writers, readers: $readers" $status
done
echo "ADIOS2: $passed passed, $failed failed"
[ $failed = 0 ]
SH
"$stage/bin/daos_server" dev --pool pool_ranjansv -- bash "$stage/adios2-tests.sh" "$mpich" "$adios2"
