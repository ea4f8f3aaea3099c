#!/usr/bin/env bash
# hdf5.sh STAGE [CONNECTOR]: HDF5 1.14.5 and h5py, built from their sources, on throw-away systems.
#   without CONNECTOR  that they and vol_h5py.py are sound: h5py and HDF5's API tests on the native file and on the
#                      pass-through connector, then HDF5's parallel tests through ROMIO's DAOS driver on 2 ranks
#   with CONNECTOR     the same on HDF5's DAOS connector (its library, or the folder that holds it), and every test
#                      program of the connector's own that lies beside it, serial ones on one rank, parallel ones on two
# VOL_WORDS="word ..." picks checks of vol_h5py.py, VOL_PROGRAMS="word ..." programs by their titles (and "h5py");
# VOL_LIMIT_S=N gives each program so many seconds (900); VOL_LOGS=FOLDER keeps the output of every program.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
connector=${2:-}

if [ -z "$connector" ]; then
    cat <<'TXT'
vol: no connector given, so HDF5 runs on its own file. To test HDF5's DAOS connector:
vol:     make vol VOL_DAOS=/path/to/built/connector
vol: Build it as docs/hdf5.md says, for the directory that `compat-tests/consumers/build.sh h5py STAGE` prints and for
vol: STAGE, which `make stage` lays out (target/stage).
TXT
elif [ -f "$connector" ]; then
    connector=$(dirname "$(realpath "$connector")")
elif [ -d "$connector" ]; then
    connector=$(realpath "$connector")
    for folder in "$connector" "$connector"/{lib,lib64,bin,build/bin}; do
        ! compgen -G "$folder/*vol_daos*.so*" >/dev/null || { connector=$folder && break; }
    done
fi
if [ -n "$connector" ] && ! compgen -G "$connector/*.so*" >/dev/null; then
    echo "hdf5.sh: no library in $connector: give the connector's library or the folder that holds it" >&2
    exit 1
fi

mpich=$("$here/build.sh" mpich "$stage")
hdf5=$("$here/build.sh" hdf5 "$stage")

cat >"$stage/vol-tests.sh" <<'SH'
# vol-tests.sh HERE MPICH HDF5 [CONNECTOR]: runs inside `daos_server dev`.
set -uo pipefail
here=$1 mpich=$2 hdf5=$3 connector=${4:-}
export LD_LIBRARY_PATH=$hdf5/lib:$mpich/lib:${LD_LIBRARY_PATH:-}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
logs=${VOL_LOGS:-$work/logs}
mkdir -p "$logs"
cd "$work" # the programs leave files where they run
failed=0 ran=0

picked() { # picked TITLE: whether it is to run: VOL_PROGRAMS is empty or names it
    local word
    for word in ${VOL_PROGRAMS:-"$1"}; do
        [[ $1 != *"$word"* ]] || { ran=$((ran + 1)) && return 0; }
    done
    return 1
}

# program TITLE COMMAND...: runs it, shows its summary lines and what failed.
program() {
    local title=$1 limit=${VOL_LIMIT_S:-900} log started seconds status=0
    shift
    picked "$title" || return 0
    log=$logs/${title// /-}.log
    started=$(date +%s.%N)
    timeout -k 10 "$limit" "$@" >"$log" 2>&1 || status=$?
    seconds=$(awk "BEGIN { printf \"%.1f\", $(date +%s.%N) - $started }")
    case $status in
    0) printf 'vol: %-50s passed  %6s s\n' "$title" "$seconds" ;;
    124) printf 'vol: %-50s FAILED  %6s s  no end within %s s\n' "$title" "$seconds" "$limit" ;;
    *) printf 'vol: %-50s FAILED  %6s s  exit code %s\n' "$title" "$seconds" "$status" ;;
    esac
    grep -aE '[0-9]+/[0-9]+ .*tests (passed|did not pass|were skipped)' "$log" | sed 's/^/         /'
    grep -aE '\*FAILED\*|-FAILED-' "$log" | sort | uniq -c | head -60
    if [ $status != 0 ]; then
        failed=$((failed + 1))
        grep -aqE '\*FAILED\*|-FAILED-' "$log" || tail -15 "$log" | sed 's/^/         /'
    fi
}

python_checks() { # python_checks FOLDER [LAUNCHER...]
    picked h5py || return 0
    "${@:2}" "$hdf5/python/bin/python" "$here/vol_h5py.py" "$1" ${VOL_WORDS:-} || failed=$((failed + 1))
}

two() { # two COMMAND...: on two ranks
    "$mpich/bin/mpiexec" -n 2 "$@"
}
export -f two
export mpich

if [ -z "$connector" ]; then
    mkdir native pass
    python_checks "$work/native"
    program "HDF5 API tests, native" "$hdf5/bin/h5_api_test"
    export HDF5_VOL_CONNECTOR="pass_through under_vol=0;under_info={}"
    python_checks "$work/pass"
    program "HDF5 API tests, pass_through" "$hdf5/bin/h5_api_test"
    unset HDF5_VOL_CONNECTOR
    program "HDF5 parallel API tests, native, 2 ranks" bash -c 'two "$@"' - "$hdf5/bin/h5_api_test_parallel"
    # The native file on ROMIO's DAOS driver: libdfs under HDF5's parallel reads and writes. Left out: what makes its file
    # without MPI first (only MPI knows daos: names), and atomic mode, which ROMIO's DAOS driver offers on no system.
    left_out=()
    for test in calloc chkallocser2par fltread cmpdsetr atomicity; do left_out+=(-x "$test"); done
    DAOS_BYPASS_DUNS=1 HDF5_PARAPREFIX=daos:/ \
        program "HDF5 testphdf5 on ROMIO's DAOS driver, 2 ranks" bash -c 'two "$@"' - "$hdf5/bin/testphdf5" "${left_out[@]}"
else
    unset DAOS_CONT
    mkdir h5py
    python_checks "$work/h5py" daos_hdf5 --connector "$connector"
    # The connector alone. Without a unified name space, a file's container is known by the file's name.
    export HDF5_PLUGIN_PATH=$connector HDF5_VOL_CONNECTOR=daos HDF5_DAOS_BYPASS_DUNS=1
    # As the connector's own build runs them: no chunking behind a test's back.
    export HDF5_DAOS_CHUNK_TARGET_SIZE=1073741824
    program "HDF5 API tests" python3 "$here/hdf5_api.py" "$here/hdf5_api_connector.txt" "$hdf5/bin/h5_api_test"
    layer=(env -u HDF5_PLUGIN_PATH daos_hdf5 --connector "$connector")
    program "HDF5 API tests, daos_hdf5" python3 "$here/hdf5_api.py" "$here/hdf5_api_layer.txt" "${layer[@]}" "$hdf5/bin/h5_api_test"
    program "HDF5 parallel API tests, daos_hdf5, 2 ranks" "${layer[@]}" "$mpich/bin/mpiexec" -n 2 "$hdf5/bin/h5_api_test_parallel"
    program "HDF5 parallel API tests, 2 ranks" bash -c 'two "$@"' - "$hdf5/bin/h5_api_test_parallel"
    found=0
    for test in "$connector"/h5vl_test "$connector"/h5_test_* "$connector"/h5daos_test_*; do
        [ -x "$test" ] && [[ $test != *_parallel ]] || continue
        found=$((found + 1))
        program "$(basename "$test")" "$test"
    done
    for test in "$connector"/h5vl_test_parallel "$connector"/h5_partest_* "$connector"/h5daos_test_*_parallel; do
        [ -x "$test" ] || continue
        found=$((found + 1))
        # A benchmark of ten trees of 200 objects of every kind, which takes an hour: one tree of 20 does the same.
        options=()
        [[ $test != *_metadata_parallel ]] || options=(-i 1 -I 20 -n 4)
        program "$(basename "$test"), 2 ranks" bash -c 'two "$@"' - "$test" "${options[@]}"
    done
    echo "vol: $found test programs of the connector's own beside it"
fi
echo "vol: $((ran - failed)) of $ran passed"
[ $ran != 0 ] && [ $failed = 0 ]
SH
# The connector's tests of object classes want four targets. Its t_bigio writes millions of extents, which take 4 GiB of
# memory, and then 3 GiB in chunks of 1 GiB, of which one target may get all.
tiers=(--data-size 5G)
[ -z "$connector" ] || tiers=(--size 4G --data-size 16G)
"$stage/bin/daos_server" dev --targets 4 "${tiers[@]}" -- bash "$stage/vol-tests.sh" "$here" "$mpich" "$hdf5" ${connector:+"$connector"}
