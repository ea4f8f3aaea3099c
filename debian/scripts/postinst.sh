#!/bin/sh
# Neither starts nor restarts #UNIT#: a new host has to be configured first, and the hosts of a system restart one at a time.
set -e

#DEBHELPER#

if [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
fi
