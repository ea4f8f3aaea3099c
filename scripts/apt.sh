#!/usr/bin/env bash
# apt.sh update | install PACKAGE...: runs apt-get as root or by sudo, without questions.
. "$(dirname "$0")/strict.sh"

as_root=(env DEBIAN_FRONTEND=noninteractive)
# sudo would drop them.
for name in http_proxy https_proxy no_proxy; do
    [ -z "${!name:-}" ] || as_root+=("$name=${!name}")
done
if [ "$(id -u)" != 0 ]; then
    { command -v sudo >/dev/null && sudo true; } || fail "you are not root, and sudo doesn't work. Have root run: apt-get $*"
    as_root=(sudo "${as_root[@]}")
fi

options=(-qq -o DPkg::Lock::Timeout=600)
# Debian's installer leaves its DVD among the sources, and apt would wait for somebody to insert it.
list=
eval "$(apt-config shell list Dir::Etc::sourcelist/f)"
disc='^[[:space:]]*deb.*[[:space:]]cdrom:'
if grep -qs "$disc" "$list"; then
    without_disc=$(mktemp --suffix .list)
    trap 'rm -f "$without_disc"' EXIT
    sed "/$disc/d" "$list" >"$without_disc"
    options+=(-o "Dir::Etc::sourcelist=$without_disc" -o APT::Get::List-Cleanup=false)
fi

"${as_root[@]}" apt-get "${options[@]}" update >&2 || echo "apt can't read all of its sources; going on with the others" >&2
[ "$1" = install ] || exit 0
if ! said=$("${as_root[@]}" apt-get "${options[@]}" -y --no-install-recommends "$@" 2>&1 </dev/null); then
    tail -n 20 <<<"$said" >&2
    fail "apt could not $*." \
        "Its sources need the distribution's archive, on Ubuntu with the component universe (add-apt-repository universe)"
fi
