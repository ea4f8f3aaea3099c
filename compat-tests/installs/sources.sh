#!/usr/bin/env bash
# sources.sh PACKAGES WORK: libfabric builds from a file without a network; other files, and sources that a patch doesn't fit, are refused.
. "$(dirname "$0")/../../scripts/strict.sh"
work=$2
refused=compat-tests/installs/refused.sh
export LIBFABRIC_WORK=$work/libfabric
scripts/source.sh libfabric "$work/release"
archive=$(echo target/sources/libfabric_*)
changed=prov/tcp/src/xnet_cm.c

LIBFABRIC_SOURCES=$archive CFLAGS=-O0 unshare --net scripts/libfabric.sh "$work/out"
nm --dynamic "$work/out/libdaos_fabric.so" | grep ' T fi_getinfo' >/dev/null
[ "$(diff "$work/release/$changed" "$LIBFABRIC_WORK/sources/$changed" | grep '^[<>]')" = $'> \terrno = 0;' ]

head -c -1 "$archive" >"$work/short.tar.xz"
LIBFABRIC_SOURCES=$work/short.tar.xz $refused 'short.tar.xz has the SHA-256' scripts/libfabric.sh "$work/out"
LIBFABRIC_SOURCES=$work/none $refused 'neither a file nor a folder' scripts/libfabric.sh "$work/out"

# From a copy of the scripts, which has downloaded nothing yet.
cp -a scripts "$work"
mirror=$work/mirror/pool/$(awk '$1 == "libfabric" { print $2 }' scripts/sources.tsv)
export DEBIAN_MIRROR=file://$work/mirror
$refused "can't download .* name it in LIBFABRIC_SOURCES" "$work/scripts/source.sh" libfabric "$work/downloaded"
install -D "$work/short.tar.xz" "$mirror"
$refused 'has the SHA-256' "$work/scripts/source.sh" libfabric "$work/downloaded"
install "$archive" "$mirror"
"$work/scripts/source.sh" libfabric "$work/downloaded"
cmp "$work"/{release,downloaded}/$changed

# Folders get as far as their configure, which here only says so: unpatched, patched already, and a release that needs no patch.
# shellcheck disable=SC2016 # for that script
printf '#!/bin/sh\necho "configure sees $(grep -c "errno = 0" %s) changes"; exit 1\n' $changed >"$work/release/configure"
chmod +x "$work/release/configure"
export LIBFABRIC_SOURCES=$work/release
$refused 'configure sees 1 changes' scripts/libfabric.sh "$work/out"
cp "$LIBFABRIC_WORK/sources/$changed" "$work/release/$changed"
$refused 'configure sees 1 changes' scripts/libfabric.sh "$work/out"
echo >"$work/release/$changed"
$refused 'libfabric-closed-connection.patch does not apply' scripts/libfabric.sh "$work/out"
sed -i '/^AC_INIT/s/\[2\.1\.0\]/[2.2.0]/' "$work/release/configure.ac"
$refused 'configure sees 0 changes' scripts/libfabric.sh "$work/out"
