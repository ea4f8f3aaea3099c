#!/usr/bin/env bash
# h5py.sh STAGE CONNECTOR: conda-forge's h5py on HDF5's DAOS connector through daos_hdf5, on a throw-away system: the commands of
# docs/hdf5.md as they stand, the checks of vol_h5py.py in a local directory, some of them on a mount and without paths,
# h5py_launcher.py, h5py's own tests, and the differential test: SEEDS seeds (2000) from FIRST, and VALGRIND_SEEDS (50) under valgrind.
# A few seeds also run on replicated and on erasure-coded objects.
# CONNECTOR is the connector's library, or the directory that it was built or installed in.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
connector=$(realpath "$2")
here=$(realpath "$(dirname "$0")")

if [ "${3:-}" != --inside ]; then
    python=$("$here/build.sh" h5py "$stage")
    "$here/../../scripts/install.sh" fuse3 valgrind
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    cd "$work"
    PATH=$python/bin:$PATH "$stage/bin/daos_server" dev --engines 3 --targets 1 --size 256M --data-size 0 -- \
        daos_hdf5 --connector "$connector" python3 "$here/h5py_redundancy.py"
    for class in RP_2G1 EC_2P1G1; do
        PATH=$python/bin:$PATH PYTHONPATH=$here PYTHONDONTWRITEBYTECODE=1 HDF5_DAOS_FILE_PROP="rd_fac:1;rd_lvl:rank" HDF5_DAOS_OBJ_CLASS=$class \
            "$stage/bin/daos_server" dev --engines 3 --targets 1 --size 512M --data-size 0 -- \
            daos_hdf5 --connector "$connector" python3 -m vol_differential --first "${FIRST:-1}" --seeds 25
    done
    PATH=$python/bin:$PATH "$stage/bin/daos_server" dev --pool tank --size 256M --data-size 0 -- \
        daos_hdf5 --connector "$connector" python3 "$here/h5py_full_pool.py"
    "$stage/bin/daos_server" dev --pool tank --cont box --data-size 0 -- "$here/h5py.sh" "$stage" "$connector" --inside "$python"
    exit
fi

python=$4
work=$(mktemp -d)
trap 'cd /; ! mountpoint -q "$work/box" || fusermount3 -uz "$work/box"; rm -rf "$work"' EXIT
cd "$work"
unset DAOS_CONT

# Our places for the page's. What it has under "Installing" is run by build.sh.
awk '/^## / { wanted = $0 != "## Installing" } /^```/ { inside = wanted && $0 == "```sh"; next } inside' "$here/../../docs/hdf5.md" |
    sed -e "s|/opt/h5py|$python|g" -e "s|/opt/vol-daos|$connector|g" -e "s|/mnt/box|$work/box|g" >page.sh
env -u DAOS_POOL timeout 900 bash -euxo pipefail page.sh

export DAOS_HDF5_CONNECTOR=$connector PATH=$python/bin:$PATH
checks=(daos_hdf5 python3 "$here/vol_h5py.py")
mkdir local box
"${checks[@]}" local
HDF5_DAOS_BYPASS_DUNS=1 "${checks[@]}" nowhere "mode a" "objects compared" "workers open"
dfuse box tank box
env -u DAOS_POOL "${checks[@]}" box "mode a" "paths in use" "file modes" "workers open" "copies leave" "refused truncation" "scales are" "scales leave"
"${checks[@]}" box "older entries" "native bytes"
python3 "$here/h5py_launcher.py"

# Those of h5py's tests that the connector can't pass are in docs/hdf5.md.
python3 -m pip install --quiet --root-user-action ignore --target pytest pytest pytest-mpi
PYTHONPATH=pytest daos_hdf5 python3 -m pytest -q -p no:cacheprovider --tb=no --pyargs h5py.tests -m "not network" >h5py.log || true
tail -n 1 h5py.log
promised=$(grep -oP 'tests that h5py [0-9.]+ runs, \K[0-9]+' "$here/../../docs/hdf5.md")
[ "$(tail -n 1 h5py.log | grep -oP '[0-9]+(?= passed)')" -ge "$promised" ] || fail "fewer than $promised of h5py's tests pass: $(cat h5py.log)"

export PYTHONPATH=$here PYTHONDONTWRITEBYTECODE=1
daos_hdf5 python3 -m vol_differential --first "${FIRST:-1}" --seeds "${SEEDS:-2000}"
# Python and the MPI library use memory that valgrind takes for undefined.
PYTHONMALLOC=malloc daos_hdf5 valgrind --quiet --error-exitcode=1 --undef-value-errors=no --suppressions="$here/vol_differential/valgrind.supp" \
    python3 -m vol_differential --first "${FIRST:-1}" --seeds "${VALGRIND_SEEDS:-50}"
