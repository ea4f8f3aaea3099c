#!/usr/bin/env bash
# run.sh STAGE: the two compatibility promises. What earlier releases stored opens whole, and what they offered is still there.
# LONG=1 run.sh STAGE: only the stored systems, but all of them and all their files (see systems.py).
# run.sh STAGE NAME: adds the stored systems and the interfaces of STAGE as the release NAME.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
"$here/../../scripts/install.sh" fuse3 iproute2 procps xz-utils golang-go
python=$("$here/../consumers/build.sh" pydaos "$stage")/bin/python
export PATH=$stage/bin:$PATH LD_LIBRARY_PATH=$stage/lib PKG_CONFIG_PATH=$stage/lib/pkgconfig
# The environment is installed without bytecode, so each check would compile numpy again.
export PYTHONPATH=$here/../launcher:$here/../histories PYTHONPYCACHEPREFIX=${python%/bin/python}/cache

if [ $# -gt 1 ]; then
    "$python" "$here/systems.py" record "$2"
    "$python" "$here/losses.py" record "$2"
    "$python" "$here/interfaces.py" record "$stage"
    exit
fi
action=check
if [ "${LONG:-0}" = 1 ]; then action=check-long; else "$python" "$here/interfaces.py" check "$stage"; fi
"$python" "$here/losses.py" check
[ -w /dev/fuse ] || exec "$here/../../scripts/cannot-run.sh" "the stored systems" "/dev/fuse is missing, or not for this user"
"$python" "$here/systems.py" "$action"
