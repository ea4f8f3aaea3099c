#!/usr/bin/env bash
# install.sh PROFILE: what packages hold, from what cargo has built as debug, release or dist. Places are variables, as with `make install`:
#   DESTDIR     put before all others; empty
#   PREFIX      /usr/local
#   LIBDIR      of libraries, below PREFIX: lib
#   SYSCONFDIR  of configuration: /etc
set -euo pipefail
cd "$(dirname "$0")/.."
root=${DESTDIR:-}
prefix=${PREFIX:-/usr/local}
etc=$root${SYSCONFDIR:-/etc}
share=$root$prefix/share

AS=$prefix LIBDIR=${LIBDIR:-lib} packaging/stage.sh "$root$prefix" "$1"
rm -f "$root$prefix/bin/daos_bench"
# mount(8) looks for it in /sbin.
mkdir -p "$root$prefix/sbin"
ln -sfn ../bin/dfuse "$root$prefix/sbin/mount.daos"

declare -A completions=([bash]=bash-completion/completions/%s [zsh]=zsh/vendor-completions/_%s [fish]=fish/vendor_completions.d/%s.fish)
export LD_LIBRARY_PATH=$root$prefix/${LIBDIR:-lib}
mkdir -p "$share/man/man8"
for tool in daos dmg daos_server daos_agent daos_s3 dfuse ddb; do
    "$root$prefix/bin/$tool" --generate man > "$share/man/man8/$tool.8"
    for shell in "${!completions[@]}"; do
        # shellcheck disable=SC2059 # the pattern is above
        file=$share/$(printf "${completions[$shell]}" "$tool")
        mkdir -p "$(dirname "$file")"
        "$root$prefix/bin/$tool" --generate "$shell" > "$file"
    done
done

install -D -m 644 -t "$root$prefix/lib/systemd/system" packaging/systemd/*.service
for package in daos daos-server daos-client daos-s3; do
    install -D -m 644 "packaging/systemd/$package.sysusers" "$root$prefix/lib/sysusers.d/$package.conf"
    [ ! -f "packaging/systemd/$package.tmpfiles" ] ||
        install -D -m 644 "packaging/systemd/$package.tmpfiles" "$root$prefix/lib/tmpfiles.d/$package.conf"
done
install -D -m 644 -t "$etc/daos" packaging/etc/*.yml
install -D -m 644 -t "$etc/logrotate.d" packaging/logrotate/*
install -D -m 644 packaging/grafana/daos.json "$share/daos/grafana.json"
install -m 644 packaging/containers/*.yaml packaging/prometheus/alerts.yml "$share/daos"
packaging/licences.sh "$share/doc/daos"
install -d "$etc/daos/certs"
