#!/usr/bin/env bash
# install.sh PROFILE: what packages hold, from what cargo has built as debug or release. Places are variables, as with `make install`:
#   DESTDIR     put before all others; empty
#   PREFIX      /usr/local
#   LIBDIR      of libraries, below PREFIX: lib
#   SYSCONFDIR  of configuration: /etc
# Configuration files that exist are kept. SPDK_ENGINE names an engine with SPDK, which daos_server then prefers.
set -Eeuo pipefail
trap 'echo "$0:$LINENO: failed: $BASH_COMMAND" >&2' ERR
cd "$(dirname "$0")/.."
packaging/destination.sh
# The daemons run as other users.
umask 022
root=${DESTDIR:-}
prefix=$(realpath -ms "${PREFIX:-/usr/local}")
sysconfdir=$(realpath -ms "${SYSCONFDIR:-/etc}")
etc=$root$sysconfdir
share=$root$prefix/share
spdk_engine=$root$prefix/libexec/daos/spdk/daos_engine
if [ -e "$spdk_engine" ] && [ -z "${SPDK_ENGINE:-}" ]; then
    echo "$spdk_engine of an earlier installation would go on being used: give SPDK=1, or remove it and the unit's spdk.conf" >&2
    exit 1
fi

AS=$prefix LIBDIR=${LIBDIR:-lib} packaging/stage.sh "$root$prefix" "$1"
rm -f "$root$prefix/bin/daos_bench"
# The programs look for their libraries in ../lib, and then where the loader does.
if [ "$prefix" != /usr ] && ! [ "$root$prefix/lib" -ef "$root$prefix/${LIBDIR:-lib}" ]; then
    mkdir -p "$root$prefix/lib"
    ln -sfr "$root$prefix/$LIBDIR"/lib{daos.so.2,gurt.so.4,{daos_common,daos_fabric,dfs,duns}.so} "$root$prefix/lib"
fi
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

packaging/units.sh "$root$prefix/lib/systemd/system" "$prefix" "$sysconfdir"
for package in daos daos-server daos-client daos-s3; do
    install -D -m 644 "packaging/systemd/$package.sysusers" "$root$prefix/lib/sysusers.d/$package.conf"
    [ ! -f "packaging/systemd/$package.tmpfiles" ] ||
        install -D -m 644 "packaging/systemd/$package.tmpfiles" "$root$prefix/lib/tmpfiles.d/$package.conf"
done
for file in packaging/etc/*.yml packaging/logrotate/*; do
    [[ $file == *.yml ]] && installed=$etc/daos/${file##*/} || installed=$etc/logrotate.d/${file##*/}
    if [ -e "$installed" ] || [ -L "$installed" ]; then
        cmp --silent "$file" "$installed" || echo "kept $installed; the default is $file"
    else
        install -D -m 644 "$file" "$installed"
    fi
done
install -D -m 644 packaging/grafana/daos.json "$share/daos/grafana.json"
install -m 644 packaging/containers/*.yaml packaging/prometheus/alerts.yml "$share/daos"
packaging/licences.sh "$share/doc/daos"
if [ -n "${SPDK_ENGINE:-}" ]; then
    install -D -m 755 "$SPDK_ENGINE" "$spdk_engine"
    mkdir -p "$share/doc/daos-server-spdk"
    sources=${SPDK_WORK:-${CARGO_TARGET_DIR:-target}/spdk}/sources
    # Whoever has installed another SPDK has its licences.
    if [ -d "$sources" ]; then
        cat "$sources"/{LICENSE,licenses/bsd-[23]-clause.txt} >"$share/doc/daos-server-spdk/COPYING.spdk"
        cat "$sources"/dpdk/license/{README,exceptions.txt,bsd-[23]-clause.txt,isc.txt,mit.txt} >"$share/doc/daos-server-spdk/COPYING.dpdk"
    fi
fi
mkdir -p "$etc/daos/certs"
if [ -z "$root" ] && [ "$(id -u)" = 0 ] && [[ $prefix == /usr || $prefix == /usr/local ]]; then
    PATH=$PATH:/sbin ldconfig
fi
