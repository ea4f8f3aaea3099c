# shellcheck shell=bash
# Sourced by steps.sh: dpkg and apt.
export DEBIAN_FRONTEND=noninteractive
ours=(daos daos-{admin,client,dev,s3,server} python3-pydaos)

make_stand_ins() { # make_stand_ins SET VERSION MAINTAINER
    local name tree=/root/stand-ins/$1
    mkdir -p "$tree"/{daos,daos-server}/DEBIAN "/packages/$1"
    upstream_files "$tree/daos-server"
    echo /etc/daos/daos_server.yml >"$tree/daos-server/DEBIAN/conffiles"
    echo "Depends: daos (= $2)" >"$tree/daos-server/DEBIAN/control"
    # As upstream's: also at an upgrade.
    install <(printf '%s\n' '#!/bin/sh' 'systemctl disable --now daos_server') "$tree/daos-server/DEBIAN/prerm"
    for name in daos daos-server; do
        printf '%s\n' "Package: $name" "Version: $2" "Architecture: $(dpkg --print-architecture)" "Maintainer: $3" "Description: stand-in" \
            >>"$tree/$name/DEBIAN/control"
        dpkg-deb --build "$tree/$name" "/packages/$1"
    done
}

make_packages() {
    local set
    rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*
    # Between releases, the tree has the number of the last one.
    sed -i '1s/)/+next)/' /life/new/debian/changelog
    for set in old new; do
        mkdir -p /packages/$set
        sed -i 's/-Zzstd/-Znone/' /life/$set/debian/rules
        env -C /life/$set DEB_BUILD_OPTIONS=nostrip BUILT=debug PACKAGES=/packages/$set debian/rules binary
    done
    for set in 2.6.4 2.9.100 3.0.0; do
        make_stand_ins $set $set-1 upstream
    done
    make_stand_ins 0.2 2.9.100 "$(sed -n 's/^Maintainer: //p' /life/old/debian/control)"
    for set in new 3.0.0; do
        env -C /packages/$set dpkg-scanpackages . >/packages/$set/Packages
    done
}

installed() { dpkg-query --show --showformat '${db:Status-Status} ${Package} ${Version}\n' '*daos*' | grep -v ^not-installed | sort; }
contents() { printf '%s\n' "/packages/$1"/*.deb | xargs -n1 dpkg-deb --show | sed 's/^/installed /; s/\t/ /' | sort; }
install_set() { apt-get install -y "/packages/$1"/*.deb "${@:2}"; }
reinstall() { dpkg --install /packages/new/*.deb; }
remove() { apt-get remove -y daos; }
purge() { dpkg --purge "${ours[@]}"; }

upgrade_from() { # upgrade_from SET: of the whole host, with that set as its repository
    echo "deb [trusted=yes] file:/packages/$1 ./" >/etc/apt/sources.list
    apt-get update && apt-get dist-upgrade -y
}

refused() { # refused COMMAND...
    if "$@" >/root/said 2>&1; then fail "$* did not fail"; fi
    cat /root/said
    grep -q "upstream's DAOS is installed" /root/said
}

try_to_replace_upstream() {
    refused upgrade_from new
    refused install_set new
    refused dpkg --install /packages/new/*.deb
    apt-mark hold daos daos-server
    upgrade_from new
    apt-mark unhold daos daos-server
}

replace_upstream() {
    apt-get remove -y daos daos-server
    install_set new -o Dpkg::Options::=--force-confold
}

# Our first releases had upstream's number, and aren't taken for upstream's.
upgrade_without_epoch() {
    install_set 0.2
    install_set new
    [ "$(installed)" = "$(contents new)" ]
    purge
}
