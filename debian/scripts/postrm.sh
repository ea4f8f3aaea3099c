#!/bin/sh
# Even a purge keeps stored data, certificates, keys and logs, and the users who own them.
set -e

#DEBHELPER#

# What release 0.3 has recorded, if it was built by a debhelper later than Debian 12's.
if [ "$1" = purge ] && command -v deb-systemd-helper >/dev/null; then
    deb-systemd-helper purge '#UNIT#' >/dev/null || true
fi
if [ "$1" = remove ] && [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
fi
