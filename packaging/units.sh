#!/usr/bin/env bash
# units.sh DIR PREFIX SYSCONFDIR: puts there the systemd units for programs in PREFIX/bin, with their configuration in SYSCONFDIR/daos.
# With SPDK_ENGINE set, the server prepares its drives for SPDK.
set -Eeuo pipefail
trap 'echo "$0:$LINENO: failed: $BASH_COMMAND" >&2' ERR
dir=$1
prefix=${2%/}
sysconfdir=${3%/}

word() { # word TEXT: as one word of a unit's command line
    local text=${1//%/%%}
    [[ $text != *' '* ]] || text=\"$text\"
    printf %s "$text"
}

uses() { # uses REGEX: whether programs or configuration are below such a top directory
    [[ $prefix/ =~ ^/($1)/ || $sysconfdir/ =~ ^/($1)/ ]]
}

adapt() { # adapt DAEMON <UNIT
    local line
    while IFS= read -r line; do
        if [[ $line =~ ^(Exec[A-Za-z]+)=([-+]*)/usr/bin/$1(.*) ]]; then
            line=${BASH_REMATCH[1]}=$(word "${BASH_REMATCH[2]}$prefix/bin/$1")${BASH_REMATCH[3]}
            [ "$sysconfdir" = /etc ] || line+=" -o $(word "$sysconfdir/daos/$1.yml")"
        # The sandbox must not hide the installation.
        elif [ "$line" = ProtectHome=yes ] && uses 'home|root'; then
            line=ProtectHome=read-only
        elif [ "$line" = PrivateTmp=yes ] && uses 'tmp|var/tmp'; then
            continue
        fi
        printf '%s\n' "$line"
    done
}

mkdir -p "$dir"
for unit in "$(dirname "$0")"/systemd/*.service; do
    daemon=$(basename "$unit" .service)
    adapt "$daemon" <"$unit" >"$dir/$daemon.service"
done
if [ -n "${SPDK_ENGINE:-}" ]; then
    mkdir -p "$dir/daos_server.service.d"
    adapt daos_server <"$(dirname "$0")/systemd/spdk.conf" >"$dir/daos_server.service.d/spdk.conf"
fi
