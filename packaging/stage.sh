#!/bin/sh
# Lays out what cargo has built as an installation: stage.sh PREFIX PROFILE [TARGET_DIR]
#   PREFIX/bin          daos_server daos_engine daos_agent dmg daos ddb dfuse daos_s3 daos_csi daos_hdf5 daos_metrics daos_perf self_test daos_bench
#                       (those built)
#   PREFIX/lib          the libraries, under their file names and sonames; daos/API_VERSION, daos/VERSION, daos/hdf5/libdaos_hdf5.so
#   PREFIX/lib64 (a link to lib), PREFIX/lib/pkgconfig, PREFIX/include
#   PREFIX/share/daos/proto  the .proto files of the management API
# LIBDIR names another folder than lib, AS the place that PREFIX is installed as, where that is another.
# PROFILE is the folder of cargo's output: debug, demo, release or dist. Files are replaced, not written over: a running program keeps what
# it has open.
set -eu
trap '[ $? = 0 ] || echo "$0: failed to lay out ${1:-a prefix}" >&2' EXIT

[ $# -ge 2 ] || { echo "usage: $0 PREFIX debug|demo|release [TARGET_DIR]" >&2; exit 2; }
top=$(cd "$(dirname "$0")/.." && pwd)
mkdir -p "$1"
prefix=$(cd "$1" && pwd)
lib=${LIBDIR:-lib}
built=${3:-${CARGO_TARGET_DIR:-$top/target}}/$2
api_version=2.8.0
# Build systems compare it with the version of upstream that they need.
upstream_version=2.9.100
gurt_version=4.9.0

put() { # put MODE FROM TO
    rm -f "$3"
    cp "$2" "$3"
    chmod "$1" "$3"
}

library() { # library NAME [VERSION]: libNAME.so, or libNAME.so.VERSION with its links
    from=$built/lib$1.so
    if [ ! -f "$from" ]; then
        echo "stage.sh: $from is missing: run make build first" >&2
        exit 1
    fi
    if [ $# -eq 1 ]; then
        put 755 "$from" "$prefix/$lib/lib$1.so"
        return
    fi
    put 755 "$from" "$prefix/$lib/lib$1.so.$2"
    ln -sf "lib$1.so.$2" "$prefix/$lib/lib$1.so.${2%%.*}"
    ln -sf "lib$1.so.${2%%.*}" "$prefix/$lib/lib$1.so"
}

mkdir -p "$prefix/bin" "$prefix/$lib/pkgconfig" "$prefix/$lib/daos" "$prefix/include"
# First: destination.sh tells our installations by it, also an interrupted one.
library daos_fabric
for program in daos_server daos_engine daos_agent dmg daos ddb dfuse daos_s3 daos_csi daos_hdf5 daos_metrics daos_perf self_test daos_bench; do
    [ ! -f "$built/$program" ] || put 755 "$built/$program" "$prefix/bin/$program"
done

library daos $api_version
library gurt $gurt_version
library daos_common
library dfs
library ds3
library duns
library ioil
library pil4dfs
# HDF5 loads every library in a plugin's directory.
if [ -f "$built/daos_hdf5" ]; then
    mkdir -p "$prefix/$lib/daos/hdf5"
    put 755 "$built/libdaos_hdf5.so" "$prefix/$lib/daos/hdf5/libdaos_hdf5.so"
fi
# Consumers link with libcart and call nothing of it but what libgurt has. It is no CaRT.
rm -f "$prefix/$lib/libcart.so.$gurt_version"
# shellcheck disable=SC2016 # the loader expands it
"${CC:-cc}" -shared -nostdlib -o "$prefix/$lib/libcart.so.$gurt_version" -Wl,-soname,libcart.so.4,-rpath,'$ORIGIN',--no-as-needed \
    "$prefix/$lib/libgurt.so"
ln -sf "libcart.so.$gurt_version" "$prefix/$lib/libcart.so.4"
ln -sf libcart.so.4 "$prefix/$lib/libcart.so"
# Build systems look where upstream installs. /usr/lib64 is the C library's, and its lib is searched anyway.
[ "${AS:-}" = /usr ] || [ -e "$prefix/lib64" ] || ln -s "$lib" "$prefix/lib64"
echo $api_version > "$prefix/$lib/daos/API_VERSION"
echo $upstream_version > "$prefix/$lib/daos/VERSION"

(cd "$top/include" && find . -type d) | while read -r folder; do
    mkdir -p "$prefix/include/$folder"
done
(cd "$top/include" && find . -name '*.h') | while read -r header; do
    put 644 "$top/include/$header" "$prefix/include/$header"
done

# The services mgmt and ctl, and what they import. The others are between daemons.
for package in mgmt ctl chk shared; do
    mkdir -p "$prefix/share/daos/proto/$package"
    for file in "$top/proto/proto/$package"/*.proto; do
        put 644 "$file" "$prefix/share/daos/proto/$package/${file##*/}"
    done
done

# Relative to the file, so that the prefix can be moved.
# shellcheck disable=SC2016 # pkg-config expands it
place='${pcfiledir}/../'$(echo "$lib" | sed 's|[^/][^/]*|..|g')
[ "${AS:-}" != /usr ] || place=/usr
for template in "$top"/pkgconfig/*.pc.in; do
    name=$(basename "$template" .in)
    sed -e "s|@PREFIX@|$place|" -e "s|@LIBDIR@|$lib|" -e "s|@VERSION@|$upstream_version|" "$template" > "$prefix/$lib/pkgconfig/$name"
done
