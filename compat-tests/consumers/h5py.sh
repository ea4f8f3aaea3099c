#!/usr/bin/env bash
# h5py.sh STAGE CONNECTOR: conda-forge's h5py on HDF5's DAOS connector through daos_hdf5, on a throw-away system: the commands of
# docs/hdf5.md as they stand, the checks of vol_h5py.py in a local directory, some of them on a mount and without paths, and
# h5py_launcher.py. CONNECTOR is the connector's library, or the directory that it was built or installed in.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
connector=$(realpath "$2")
here=$(realpath "$(dirname "$0")")

if [ "${3:-}" != --inside ]; then
    python=$("$here/build.sh" h5py "$stage")
    "$here/../../scripts/install.sh" fuse3
    exec "$stage/bin/daos_server" dev --pool tank --cont box --data-size 0 -- "$0" "$stage" "$connector" --inside "$python"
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
env -u DAOS_POOL "${checks[@]}" box "mode a" "paths in use" "file modes" "workers open"
python3 "$here/h5py_launcher.py"
