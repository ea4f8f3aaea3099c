#!/usr/bin/env bash
# install.sh PACKAGE...: installs those of Debian's packages that are missing. Without apt, it only says what is missing.
. "$(dirname "$0")/strict.sh"
[ -n "$(command -v apt-get)" ] && [ -n "$(command -v dpkg-query)" ] || exec "$(dirname "$0")/missing.sh" "$@"
missing=()
for package in "$@"; do
    dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || missing+=("$package")
done
[ ${#missing[@]} -gt 0 ] || exit 0
echo "installing ${missing[*]}" >&2
exec "$(dirname "$0")/apt.sh" install "${missing[@]}"
