#!/usr/bin/env bash
# source.sh NAME DIR: unpacks the release of NAME that sources.tsv pins into DIR, which it replaces. The archive is downloaded once, to
# target/sources, from one of the places that mirrors.sh names.
# NAME_SOURCES, as in LIBFABRIC_SOURCES, names that archive as a file, or a folder with any release, which is copied unchecked.
. "$(dirname "$0")/strict.sh"
name=$1 dir=$(realpath -m "$2")
here=$(realpath "$(dirname "$0")")
variable=${name^^}_SOURCES
given=${!variable:-}
read -r _ path pinned part < <(grep "^$name"$'\t' "$here/sources.tsv") || { echo "$name: scripts/sources.tsv pins no such source" >&2; exit 1; }

fail() {
    echo "$name: $*" >&2
    exit 1
}
checksum() { sha256sum <"$1" | cut -d' ' -f1; }

# apt knows the host's proxy, its credentials and its lists of mirrors.
get() { # get URL
    rm -f "$archive"
    /usr/lib/apt/apt-helper -qq -o APT::Sandbox::User=root -o Acquire::Retries=0 download-file "$1" "$archive" >/dev/null 2>&1 ||
        curl --fail --silent --show-error --location --connect-timeout 30 --output "$archive" "$1"
}

download() {
    local mirror mirrors
    mirrors=$("$here/mirrors.sh")
    mkdir -p "$(dirname "$archive")"
    for mirror in $mirrors; do
        if get "$mirror/pool/$path" && [ "$(checksum "$archive")" = "$pinned" ]; then return; fi
    done
    [ -f "$archive" ] || fail "can't download ${mirrors%%$'\n'*}/pool/$path: get that file elsewhere, and name it in $variable"
}

if [ -d "$given" ]; then
    unpack() { cp -a "$given/." "$dir.part"; }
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
    IFS=/ read -ra levels <<<"$part"
    unpack() { tar -C "$dir.part" --strip-components=$((1 + ${#levels[@]})) --no-same-owner -xf "$archive" ${part:+--wildcards "*/$part/*"}; }
fi
# DIR exists only when it is complete.
rm -rf "$dir" "$dir.part"
mkdir -p "$dir.part"
unpack
mv "$dir.part" "$dir"
