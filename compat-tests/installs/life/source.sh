# shellcheck shell=bash
# Sourced by steps.sh: `make install`, to a place that units have to quote and that the gateway's sandbox would hide.
export PREFIX="/home/100% daos" LIBDIR=lib64
export SYSCONFDIR=$PREFIX/etc PATH=$PREFIX/bin:$PATH
# shellcheck disable=SC2034 # for steps.sh
etc=$SYSCONFDIR/daos

install_from_source() {
    /life/new/packaging/install.sh debug
    # As docs/install.md says.
    systemd-sysusers "$PREFIX"/lib/sysusers.d/daos*.conf
    systemd-tmpfiles --create "$PREFIX"/lib/tmpfiles.d/daos*.conf
    systemctl link "$PREFIX"/lib/systemd/system/daos_*.service
    start_system
    under_load /life/new/packaging/install.sh debug
}
