#!/usr/bin/env bash
# pydaos.sh DIR: installs pydaos there for a package, with the metadata by which pip, fsspec and pytest find it.
# Not by pip: the setuptools of EL8 and EL9 can't read pyproject.toml.
. "$(dirname "$0")/../scripts/strict.sh"
dir=$(realpath -m "$1")
cd "$(dirname "$0")/../pydaos"
umask 022

setting() { sed -n "s/^$1 = //p" pyproject.toml | grep -o '"[^"]*"' | tr -d '"'; }

version=$(setting version)
info=$dir/pydaos-$version.dist-info
mkdir -p "$info"
(cd src && find pydaos -name __pycache__ -prune -o -type f -print0 | xargs -0 cp --parents --no-preserve=mode -t "$dir")
{
    printf '%s\n' "Metadata-Version: 2.1" "Name: pydaos" "Version: $version"
    setting description | sed 's/^/Summary: /'
    setting license | sed 's/^/License: /'
    setting requires-python | sed 's/^/Requires-Python: /'
    setting dependencies | sed 's/^/Requires-Dist: /'
} >"$info/METADATA"
awk '/^\[/ { wanted = sub(/^\[project\.entry-points\./, "[") } wanted' pyproject.toml | tr -d '"' >"$info/entry_points.txt"
