#!/usr/bin/env bash
# io500.sh STAGE IOR [ARGUMENT...]: io500.py, with its arguments, on a throw-away system that has all data in memory. IOR is the folder
# with the programs ior and mdtest, built as docs/mpi.md says. MPIEXEC names the launcher of their MPI, if it isn't the first on PATH.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
ior=$(realpath "$2")
shift 2
here=$(realpath "$(dirname "$0")")
[ ! -x "$ior/src/mdtest" ] || ior=$ior/src
if [ ! -x "$ior/ior" ] || [ ! -x "$ior/mdtest" ]; then
    echo "io500.sh: $ior lacks the programs ior and mdtest: build them as docs/mpi.md says" >&2
    exit 1
fi
"$stage/bin/daos_server" dev --size 8G --data-size 0 -- \
    python3 "$here/io500.py" "$ior" --mpiexec "${MPIEXEC:-mpiexec}" --plot "$(realpath "$here/../../target")/io500.svg" "$@"
