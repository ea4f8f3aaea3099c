#!/usr/bin/env bash
# without-apt.sh PACKAGES WORK: with all programs of this host but apt and dpkg, the first steps of `make` pass, or name all that is missing.
. "$(dirname "$0")/../../scripts/strict.sh"
work=$2
refused=compat-tests/installs/refused.sh
scripts/setup.sh
mkdir "$work/bin"
IFS=: read -ra folders <<<"$PATH"
for folder in "${folders[@]}"; do
    [ ! -d "$folder" ] || cp --symbolic-link --no-clobber --recursive "$(realpath "$folder")/." "$work/bin" || true
done
rm -f "$work"/bin/{apt,dpkg}*

PATH=$work/bin cargo nextest --version >/dev/null
PATH=$work/bin make --no-print-directory setup
PATH=$work/bin scripts/debian-source.sh fio "$work/fio"
[ -f "$work/fio/engines/dfs.c" ]
PATH=$work/bin $refused 'no apt: unpack the release of mpich' scripts/debian-source.sh mpich "$work/mpich"

rm "$work"/bin/{autoconf,libtoolize}
for line in '^  autoconf ' '^  libtoolize +libtool$' '^  libfabric 1.17 .* libfabric-devel$'; do
    PATH=$work/bin PKG_CONFIG_LIBDIR=$work $refused "$line" make build
done
