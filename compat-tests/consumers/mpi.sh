#!/usr/bin/env bash
# mpi.sh STAGE [SECTION...]: the commands that docs/mpi.md has under "MPI-IO", and under other sections that are named, as they stand, on a
# throw-away system and in this folder. What the page has under "Building MPICH" is run by build.sh.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
mpich=$("$here/build.sh" mpich "$stage")
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT

# Our places for the page's.
awk -v sections="$(printf '%s|' '' MPI-IO "$@")" '
    /^## / { wanted = index(sections, "|" substr($0, 4) "|") }
    /^```/ { inside = wanted && $0 == "```sh"; next }
    inside' "$here/../../docs/mpi.md" |
    sed -e "s|/opt/mpich|$mpich|g" -e "s|--with-daos=/usr|--with-daos=$stage|" -e "s|^apt-get install -y|$here/../../scripts/install.sh|" \
        >"$home/page.sh"
HOME=$home LDFLAGS="-L$stage/lib" PATH=$stage/bin:$PATH \
    timeout 900 "$stage/bin/daos_server" dev --pool tank --cont box -- bash -euxo pipefail "$home/page.sh"
