#!/usr/bin/env bash
# mpi.sh STAGE [SECTION...]: the commands that docs/mpi.md has under "Using that MPICH", and under other sections that are named, as they
# stand, on a throw-away system and in this folder. What the page has under "Building MPICH" is run by build.sh.
# mpi.sh STAGE "Intel MPI": that section alone, which needs no MPICH.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
page="$here/../../docs/mpi.md"
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT

commands() { # commands SECTION...
    local section
    for section; do
        grep -qxF "## $section" "$page" || fail "docs/mpi.md has no section \"$section\""
    done
    awk -v sections="$(printf '%s|' '' "$@")" '
        /^## / { wanted = index(sections, "|" substr($0, 4) "|") }
        /^```/ { inside = wanted && $0 == "```sh"; next }
        inside' "$page"
}

if [ "$*" = "Intel MPI" ]; then
    [ "$(uname -m)" = x86_64 ] || { "$here/../../scripts/cannot-run.sh" "Intel MPI" "it is for x86_64 only"; exit; }
    "$here/../../scripts/install.sh" python3-venv
    # shellcheck source=mpi_settings.sh
    . "$here/mpi_settings.sh"
    export "${intel_settings[@]}"
    commands "Intel MPI" >"$home/page.sh"
else
    mpich=$("$here/build.sh" mpich "$stage")
    commands "Intel MPI" | sed -n '/^cat > ~\/rows.py/,/^EOF/p' >"$home/page.sh"
    # Our places for the page's.
    commands "Using that MPICH" "$@" |
        sed -e "s|/opt/mpich|$mpich|g" -e "s|--with-daos=/usr|--with-daos=$stage|" \
            -e "s|^apt-get install -y|$here/../../scripts/install.sh|" >>"$home/page.sh"
fi
HOME=$home LDFLAGS="-L$stage/lib" PATH=$stage/bin:$PATH \
    timeout 900 "$stage/bin/daos_server" dev --pool tank --cont box -- bash -euxo pipefail "$home/page.sh"
