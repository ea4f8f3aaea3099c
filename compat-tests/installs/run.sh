#!/usr/bin/env bash
# run.sh PACKAGES [PART...]: the ways to install of docs/install.md, with what `make wheel tarball rpms` has put in PACKAGES. Each part is
# a script here, which gets PACKAGES and an empty folder. Needs root, for the namespaces of root.sh.
. "$(dirname "$0")/../../scripts/strict.sh"
packages=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
[ "$(id -u)" = 0 ] || exec "$here/../../scripts/cannot-run.sh" installs "it needs root"
[ $# -gt 0 ] || set -- wheel tarball rpms sources without-apt
cd "$here/../.."
export INSTALL_PAGE="$PWD/docs/install.md"
scripts/install.sh iproute2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022

for part; do
    echo "== $part"
    mkdir "$work/$part"
    "$here/$part.sh" "$packages" "$work/$part"
    rm -rf "${work:?}/$part"
done
echo "installs: $# passed, 0 failed"
