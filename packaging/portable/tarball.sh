#!/usr/bin/env bash
# tarball.sh PROFILE DIR: puts there an archive of what `make install` installs, which runs from any folder. Run by toolchain.sh.
. "$(dirname "$0")/../../scripts/strict.sh"
packages=$(realpath -m "$2")
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022

# Only the units name the prefix.
DESTDIR=$work PREFIX=/opt/daos LIBDIR=lib SYSCONFDIR=/etc packaging/install.sh "$1"
mv "$work/opt/daos" "$work/daos"
mv "$work/etc" "$work/daos"
install -m 644 LICENSE "$work/daos/share/doc/daos"
packaging/portable/strip.sh "$work/daos" --strip-debug
name=daos-$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)-linux-x86_64
mv "$work/daos" "$work/$name"
mkdir -p "$packages"
rm -f "$packages"/daos-*.tar.gz
tar -C "$work" --owner=0 --group=0 --numeric-owner --sort=name -czf "$packages/$name.tar.gz" "$name"
ls "$packages/$name.tar.gz"
