#!/usr/bin/env bash
# install.sh PACKAGE...: installs those of Debian's packages that are missing. Without apt, it only says what is missing.
set -euo pipefail
[ -n "$(command -v apt-get)" ] && [ -n "$(command -v dpkg-query)" ] || exec "$(dirname "$0")/missing.sh" "$@"
missing=()
for package in "$@"; do
    dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || missing+=("$package")
done
[ ${#missing[@]} -gt 0 ] || exit 0
sudo=
[ "$(id -u)" = 0 ] || sudo=sudo
echo "installing ${missing[*]}" >&2
$sudo apt-get update -qq >&2
DEBIAN_FRONTEND=noninteractive $sudo apt-get -o DPkg::Lock::Timeout=600 install -y -qq --no-install-recommends \
    "${missing[@]}" >/dev/null
