#!/usr/bin/env bash
# mpi_io.sh STAGE [mpich|ompio|romio|intel...]: mpi_io.py with MPIs as they are shipped, on a throw-away system. ompio and romio are Open
# MPI with either of its MPI-IO components. Each runs on a local directory, which checks the model, and then on two mounts of a plain and of
# an erasure-coded container: alone, under libioil and under libpil4dfs. Intel MPI also runs daos: paths.
# SEEDS is the number of seeds of each job, and SEED the first one of the first job.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
scripts=$here/../../scripts
# shellcheck source=mpi_settings.sh
. "$here/mpi_settings.sh"
[ $# -gt 0 ] || set -- mpich ompio romio intel
cache=${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}
ranks=4 seeds=${SEEDS:-3} seed=${SEED:-0}

# Installs an MPI, and sets its `prefix`, its `settings`, and what it `lacks` on any file system.
choose() { # choose MPI
    case $1 in
    mpich)
        prefix=$cache/mpi-mpich settings=("${mpich_settings[@]}") lacks=()
        "$scripts/conda.sh" "$prefix" python=3.12 mpi4py=4.1 mpich=5.0
        ;;
    ompio | romio)
        # The launcher of Open MPI 5 can't be kept to loopback.
        prefix=$cache/mpi-openmpi
        "$scripts/conda.sh" "$prefix" python=3.12 mpi4py=4.1 openmpi=4.1
        if [ "$1" = ompio ]; then
            # On one host the shared file pointer would be in shared memory.
            settings=("${openmpi_settings[@]}" OMPI_MCA_io=ompio OMPI_MCA_sharedfp=lockedfile) lacks=(atomic preallocate)
        else
            settings=("${openmpi_settings[@]}" OMPI_MCA_io=romio321) lacks=(nonblocking_collective)
        fi
        ;;
    intel)
        prefix=$("$here/environment.sh" --python mpi-intel 'impi-rt==2021.19.*' 'mpi4py==4.1.*')
        settings=("${intel_settings[@]}" "FI_PROVIDER_PATH=$prefix/lib/libfabric") lacks=()
        ;;
    *) fail "no MPI named $1 (mpich, ompio, romio, intel)" ;;
    esac
}

job() { # job TITLE "VARIABLE=VALUE..." ARGUMENT...: the variables are for the ranks only
    local title="$mpi, $1, from seed $seed" variables
    read -ra variables <<<"$2"
    if ! env "${settings[@]}" PATH="$prefix/bin:$PATH" timeout $((120 + 30 * seeds)) mpiexec -n $ranks env "${variables[@]}" \
        python3 "$here/mpi_io.py" --first-seed "$seed" --seeds "$seeds" "${@:3}" >log 2>&1 </dev/null ||
        ! grep 'steps agree with the model' log >result; then
        cat log >&2
        fail "$title: failed"
    fi
    echo "MPI-IO: $title: $(cat result)"
    seed=$((seed + seeds))
}

# By the summaries in the last job's log, the library has done at least so many reads and so many writes in every rank.
expect_intercepted() { # expect_intercepted COUNT
    local busy
    busy=$(awk -v least="$1" '
        /^\[libioil\] Performed/ { busy += $3 >= least && $6 >= least }
        /^\[read +\]/ { reads = $NF }
        /^\[write +\]/ { busy += reads >= least && $NF >= least }
        END { print busy + 0 }' log)
    [ "$busy" = $ranks ] || { cat log >&2 && fail "$mpi: only $busy of $ranks ranks had $1 reads and writes intercepted"; }
}

on_mounts() { # on_mounts CONTAINER
    local mounts=("$1.0" "$1.1") library preload
    job "$1" "" "${mounts[@]}" --without "${lacks[@]}"
    for library in libioil libpil4dfs; do
        preload="LD_PRELOAD=$stage/lib/$library.so D_IL_REPORT=1"
        job "$1, $library" "$preload" "${mounts[@]}" --without "${lacks[@]}"
        expect_intercepted "$seeds"
        # Alone, so that the counters are theirs: they run in the threads of glibc's AIO, whose stacks are very small.
        job "$1, $library, non-blocking calls" "$preload" "${mounts[@]}" --only nonblocking contiguous
        expect_intercepted $((12 * seeds))
    done
}

# The mount only serves to compare the result.
by_driver() { # by_driver CONTAINER
    local driver_lacks=(ordered shared atomic preallocate)
    job "$1, daos:/" "I_MPI_FILESYSTEM=on DAOS_UNS_PREFIX=daos://$DAOS_POOL/$1" "$1.0" --prefix daos:/ --without "${driver_lacks[@]}"
    job "$1, daos: and a mount's path" I_MPI_FILESYSTEM=on "$1.0" --prefix "daos:$PWD/$1.1/" --without "${driver_lacks[@]}"
}

# Last, since it fills the pool.
driver_faults() {
    choose intel
    env "${settings[@]}" PATH="$prefix/bin:$PATH" I_MPI_FILESYSTEM=on "DAOS_UNS_PREFIX=daos://$DAOS_POOL/plain" \
        timeout 300 mpiexec -n 1 python3 "$here/mpi_driver.py" >log 2>&1 </dev/null || fail "mpi_driver.py: $(cat log)"
    [ "$(grep -c 'non-blocking.*DER_NOSPACE' log)" = 1 ] || fail "dropped errors weren't reported once: $(cat log)"
    echo "MPI-IO: the driver's faults are as documented"
}

if [ -z "${MPI_IO_HAS_SYSTEM:-}" ]; then
    [ -w /dev/fuse ] || { "$scripts/cannot-run.sh" "MPI-IO on mounts" "this machine has no /dev/fuse"; exit; }
    [ "$(uname -m)" = x86_64 ] || { "$scripts/cannot-run.sh" "MPI-IO on mounts" "interception and Intel MPI are for x86_64 only"; exit; }
    for mpi; do choose "$mpi"; done
    MPI_IO_HAS_SYSTEM=1 PATH=$stage/bin:$PATH exec daos_server dev --engines 3 --targets 1 --size 256M --data-size 0 \
        --cont plain -- "$here/mpi_io.sh" "$stage" "$@"
fi

work=$(mktemp -d)
cleanup() {
    cd /
    for mount in "$work"/{plain,coded}.{0,1}; do fusermount3 -u -z "$mount" 2>/dev/null || true; done
    rm -rf --one-file-system "$work"
}
trap cleanup EXIT
cd "$work"
mkdir local {plain,coded}.{0,1}
daos container create "$DAOS_POOL" coded --type POSIX --properties rd_fac:1 --file-oclass EC_2P1GX >/dev/null
for mount in {plain,coded}.{0,1}; do dfuse "$mount" "$DAOS_POOL" "${mount%.*}"; done

for mpi; do
    choose "$mpi"
    job "local directory" "" local --without "${lacks[@]}"
    for container in plain coded; do
        on_mounts $container
        [ "$mpi" != intel ] || by_driver $container
    done
done
[[ " $* " != *" intel "* ]] || driver_faults
echo "MPI-IO: all passed"
