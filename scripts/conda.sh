#!/usr/bin/env bash
# conda.sh DIR PACKAGE...: installs packages of conda-forge in DIR, unless it has just those.
. "$(dirname "$0")/strict.sh"
dir=$(realpath -m "$1")
shift
[ "$(cat "$dir/.packages" 2>/dev/null)" != "$*" ] || exit 0
if ! command -v micromamba >/dev/null; then
    echo "micromamba is missing, which gets $* from conda-forge: see https://mamba.readthedocs.io" >&2
    exit 1
fi
echo "installing $* in $dir" >&2
rm -rf "$dir"
micromamba create --quiet --yes --override-channels --channel conda-forge --prefix "$dir" "$@" >/dev/null
echo "$*" >"$dir/.packages"
