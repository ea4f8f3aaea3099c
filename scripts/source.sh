#!/usr/bin/env bash
# source.sh NAME DIR: unpacks the release of NAME that sources.tsv pins into DIR, which it replaces. The archive is downloaded once, to
# target/sources; DEBIAN_MIRROR names another server than Debian's.
# NAME_SOURCES, as in LIBFABRIC_SOURCES, names that archive as a file, or a folder with any release, which is copied unchecked.
set -euo pipefail
name=$1 dir=$(realpath -m "$2")
here=$(realpath "$(dirname "$0")")
variable=${name^^}_SOURCES
given=${!variable:-}
read -r _ path pinned < <(grep "^$name"$'\t' "$here/sources.tsv") || { echo "$name: scripts/sources.tsv pins no such source" >&2; exit 1; }

fail() {
    echo "$name: $*" >&2
    exit 1
}
checksum() { sha256sum <"$1" | cut -d' ' -f1; }

download() {
    # A release moves to the second when its Debian is no longer supported.
    local mirror mirrors=${DEBIAN_MIRROR:-http://deb.debian.org/debian http://archive.debian.org/debian}
    mkdir -p "$(dirname "$archive")"
    for mirror in $mirrors; do
        curl --fail --silent --show-error --location --connect-timeout 30 --output "$archive" "$mirror/pool/$path" && return
    done
    fail "can't download ${mirrors%% *}/pool/$path: get that file elsewhere, and name it in $variable"
}

if [ -d "$given" ]; then
    unpack() { cp -a "$given/." "$dir"; }
else
    archive=${given:-$here/../target/sources/${path##*/}}
    if [ -n "$given" ]; then
        [ -f "$given" ] || fail "$variable names $given, which is neither a file nor a folder"
    elif [ ! -f "$archive" ] || [ "$(checksum "$archive")" != "$pinned" ]; then
        download
    fi
    [ "$(checksum "$archive")" = "$pinned" ] ||
        fail "$archive has the SHA-256 $(checksum "$archive"), not $pinned as ${path##*/} has." \
            "To build another release, unpack it and name its folder in $variable"
    unpack() { tar -C "$dir" --strip-components=1 --no-same-owner -xf "$archive"; }
fi
rm -rf "$dir"
mkdir -p "$dir"
unpack
