#!/bin/sh
# Refuses to replace upstream's packages, for which apt takes ours to be upgrades.
set -e

# Upstream's have no epoch. Nor had ours before 0.3, which the maintainer tells apart.
upstream_packages() {
    dpkg-query --show --showformat '${Package}|${db:Status-Status}|${Version}|${Maintainer}\n' \
        daos daos-server daos-client daos-admin libdaos0 libdaos-dev 2>/dev/null |
        while IFS='|' read -r name state version maintainer; do
            case $state in not-installed | config-files) continue ;; esac
            case $version in '' | *:*) continue ;; esac
            case $maintainer in 'DAOS in Rust '*) continue ;; esac
            # A removed package of this name counts as half installed by now.
            [ "$1 $name" = "install $DPKG_MAINTSCRIPT_PACKAGE" ] || printf ' %s' "$name"
        done
}

if [ "$1" = install ] || [ "$1" = upgrade ]; then
    found=$(upstream_packages "$1")
    if [ -n "$found" ]; then
        cat >&2 <<END
$DPKG_MAINTSCRIPT_PACKAGE: upstream's DAOS is installed. This package is DAOS in Rust, which can't read its storage or talk to it.
  To keep upstream's:  apt-mark hold$found
  To replace it, copy the data out (docs/moving.md), and before you install again:  apt-get remove$found
END
        exit 1
    fi
fi

#DEBHELPER#
