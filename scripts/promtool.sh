#!/usr/bin/env bash
# promtool.sh ARGUMENT...: runs promtool. Where it is missing, it is unpacked from Debian's package: installing that starts a server.
. "$(dirname "$0")/strict.sh"
home=${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}/promtool
PATH=$PATH:$home
if ! command -v promtool >/dev/null; then
    command -v apt-get >/dev/null || exec "$(dirname "$0")/missing.sh" promtool
    work=$(mktemp -d)
    # From Debian 13 on it has a package of its own.
    download() { (cd "$work" && { apt-get -qq download promtool || apt-get -qq download prometheus; }); }
    download 2>/dev/null || { "$(dirname "$0")/apt.sh" update && download; } ||
        fail "apt has neither promtool nor prometheus: put promtool on the PATH"
    dpkg-deb -x "$work"/*.deb "$work"
    install -D -t "$home" "$work/usr/bin/promtool"
    rm -r "$work"
fi
exec promtool "$@"
