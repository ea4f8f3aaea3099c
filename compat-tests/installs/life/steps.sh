#!/usr/bin/env bash
# steps.sh FORMAT STEP...: runs in the machine that life.sh boots. FORMAT.sh has what differs between package managers. Packages are in
# /packages/SET, where SET is `new`, `old` (release 0.3), or a version of the stand-ins for upstream's.
# shellcheck source=/dev/null
. /life/new/scripts/strict.sh
export HOME=/root
units=(daos_server daos_agent daos_s3)
etc=/etc/daos
. "/life/$1.sh"

eventually() { # eventually COMMAND...
    local end=$((SECONDS + 180))
    until "$@"; do
        [ $SECONDS -lt $end ] || fail "still fails: $*"
        sleep 1
    done
}

states() { systemctl show --property=Id,MainPID,ActiveState,UnitFileState,RefuseManualStop "$@"; }

check_stopped_and_disabled() {
    if pgrep -l '^daos_'; then fail "daemons run"; fi
    if find /etc/systemd/system -name 'daos_*' | grep .; then fail "units are enabled"; fi
}

check_private() {
    local directory
    for directory in /var/daos /var/log/daos; do
        [[ $(stat -c %a $directory) == *0 ]] || fail "other users may enter $directory"
    done
}

start_system() {
    sed -i 's/targets: 2/targets: 1/; s/bdev_size: 16/bdev_size: 4/' "$etc/daos_server.yml"
    cp "$etc/daos_server.yml" /root/site.yml
    daos_server certs generate /root
    mkdir -p /etc/daos/certs
    cp -a /root/daosCA/certs/. /etc/daos/certs
    systemctl enable --now daos_server daos_agent
    dmg storage format
    eventually dmg pool create --size=2G tank
    dmg pool update-acl tank --entry A::daos_s3@:rw
    daos_s3 -o "$etc/daos_s3.yml" key add root >/dev/null
    systemctl enable --now daos_s3
    daos container create tank files --type=POSIX
    mkdir /mnt/files /root/written
}

# Writes and verifies files until /run/stop exists. Their copies are in /root/written.
load() {
    local round=0
    set +x
    until [ -e /run/stop ]; do
        round=$((round + 1))
        head -c 20000 /dev/urandom | tee /root/written/$round >/mnt/files/$round
        cmp /root/written/$round /mnt/files/$round
        sleep 0.2
    done
}

under_load() { # under_load COMMAND...: which neither disturbs a program nor changes daemons or configuration
    local before writer
    before=$(states "${units[@]}")
    dfuse --disable-caching /mnt/files tank files
    rm -f /run/stop /root/written/2
    load &
    writer=$!
    eventually test -e /root/written/2
    "$@"
    diff <(echo "$before") <(states "${units[@]}")
    touch /run/stop
    wait $writer
    fusermount3 -u /mnt/files
    cmp /root/site.yml "$etc/daos_server.yml"
}

check_files() {
    eventually daos container query tank files
    dfuse /mnt/files tank files
    diff -r /root/written /mnt/files
    fusermount3 -u /mnt/files
}

upstream_files() { # upstream_files DIR: of the stand-in for upstream's daos-server
    mkdir -p "$1"/{etc/daos,usr/bin,usr/lib/systemd/system}
    printf '%s\n' '#!/bin/sh' 'exec sleep infinity' >"$1/usr/bin/daos_server"
    chmod +x "$1/usr/bin/daos_server"
    echo "name: daos_server" >"$1/etc/daos/daos_server.yml"
    printf '%s\n' '[Service]' ExecStart=/usr/bin/daos_server '[Install]' WantedBy=multi-user.target >"$1/usr/lib/systemd/system/daos_server.service"
}

# Neither project's packages replace the other's, until the administrator asks as docs/moving.md says.
beside_upstream() {
    local version before
    for version in 2.6.4 2.9.100; do
        install_set $version
        echo "name: site" >$etc/daos_server.yml
        systemctl enable --now daos_server
        before=$(installed && states daos_server)
        try_to_replace_upstream
        diff <(echo "$before") <(installed && states daos_server)
    done

    replace_upstream
    daos_server version
    grep -x "name: site" $etc/daos_server.yml
    check_stopped_and_disabled
    check_private
    before=$(installed)
    upgrade_from 3.0.0
    diff <(echo "$before") <(installed)
    remove
    purge
}

upgrade_under_load() {
    install_set old
    start_system
    # It runs, and has to stay disabled.
    systemctl disable daos_s3
    under_load upgrade_from new
    [ "$(installed)" = "$(contents new)" ]
    check_private
    systemctl enable daos_s3
    systemctl restart daos_server daos_agent
    check_files
    # Its start fails while the pool is away; `after_reboot` covers that systemd repeats it.
    systemctl restart daos_s3
    # Now with this release's scripts on both sides.
    under_load reinstall
    python3 -c 'import fsspec; assert fsspec.open("daos://tank/files/1").open().read() == open("/root/written/1", "rb").read()'
}

after_reboot() {
    local unit
    for unit in "${units[@]}"; do
        eventually systemctl is-active "$unit"
    done
    check_files
    check_private
}

removal() {
    remove
    check_stopped_and_disabled
    cmp /root/site.yml $etc/daos_server.yml*
    purge
    if find /usr -name '*daos*' | grep .; then fail "files are left"; fi

    install_set new
    check_stopped_and_disabled
    cp /root/site.yml $etc/daos_server.yml
    systemctl start daos_server daos_agent
    check_files
}

set -x
for step in "${@:2}"; do
    "$step"
done
echo "passed: $*"
