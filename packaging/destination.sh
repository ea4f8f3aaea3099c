#!/usr/bin/env bash
# destination.sh: fails unless install.sh may install where its variables say. It needs no build, and changes nothing.
set -Eeuo pipefail
trap 'echo "$0:$LINENO: failed: $BASH_COMMAND" >&2' ERR
root=${DESTDIR:-}
prefix=$(realpath -ms "${PREFIX:-/usr/local}")
sysconfdir=$(realpath -ms "${SYSCONFDIR:-/etc}")

refuse() {
    echo "make install: $*" >&2
    exit 1
}

any_exists() { # any_exists PATH...
    local path
    for path; do
        [ ! -e "$path" ] || return 0
    done
    return 1
}

# Every release of ours has this library, and none of upstream's.
has_ours() { any_exists "$1"/{lib,lib64,lib/*-linux-gnu,"${LIBDIR:-lib}"}/libdaos_fabric.so; }

has_upstream() { # has_upstream PREFIX
    local program
    if has_ours "$1"; then return 1; fi
    for program in "$1"/bin/{daos,dmg,daos_server,daos_agent,daos_engine}; do
        # pip makes scripts of these names for our wheel.
        if [ -e "$program" ] && ! grep -qsI pydaos_launcher "$program"; then return 0; fi
    done
    any_exists "$1"/{lib,lib64,lib/*-linux-gnu}/libdaos{.so*,_common.so}
}

check_writable() { # check_writable VARIABLE DIRECTORY
    local existing=$2
    while [ ! -e "$existing" ]; do existing=$(dirname "$existing"); done
    if [ ! -d "$existing" ] || [ ! -w "$existing" ]; then
        refuse "$existing is no directory that you may write to: install as root, or choose another $1"
    fi
}

for path in "$prefix" "$sysconfdir"; do
    [[ $path != *[\"\'\\\$:[:cntrl:]]* ]] ||
        refuse "$(printf %q "$path") has a quote, backslash, dollar, colon or control character, which units and library paths can't hold"
done

remedy="Choose another PREFIX, such as /opt/daos-rs, or remove it first: see docs/moving.md"
if has_upstream "$root$prefix"; then
    refuse "upstream's DAOS is installed in $root$prefix, and would be replaced. $remedy"
fi
# The shell, the loader and systemd all look in /usr/local first.
if [ "$prefix" = /usr/local ] && ! has_ours "$root$prefix" && has_upstream "$root/usr"; then
    refuse "upstream's DAOS is installed in $root/usr, and programs and units in $prefix would take its place. $remedy"
fi

check_writable PREFIX "$root$prefix/bin"
for needed in daos/certs logrotate.d/daos-server; do
    [ -e "$root$sysconfdir/$needed" ] || check_writable SYSCONFDIR "$root$sysconfdir/$needed"
done
