#!/bin/sh
# A removal stops and disables the daemon; an upgrade leaves it as it is.
set -e

if [ "$1" = remove ]; then
    if [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
        deb-systemd-invoke stop '#UNIT#' || true
    fi
    if command -v systemctl >/dev/null; then
        systemctl --root="${DPKG_ROOT:-/}" --quiet disable '#UNIT#' || true
    fi
fi

#DEBHELPER#
