#!/usr/bin/env bash
# ai.sh STAGE [PYTEST-ARGUMENT...]: the tests in ai/, on throw-away systems: the commands of docs/ai.md as they stand, and pydaos's
# adapter with LMCache itself. It needs micromamba, and installs 3 GB.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
"$here/../../scripts/install.sh" fuse3
"$here/environment.sh" ai
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# With its metadata, by which fsspec finds it.
"$here/../../packaging/pydaos.sh" "$work/python"
if [ ! -w /dev/fuse ]; then
    "$here/../../scripts/cannot-run.sh" "docs/ai.md" "this machine has no /dev/fuse"
    set -- --ignore test_page.py "$@"
fi

export PATH=$stage/bin:${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}/ai-python/bin:$PATH
export PYTHONPATH=$work/python:$here/../launcher:$here/../../pydaos/tests PYTHONDONTWRITEBYTECODE=1
# Nothing leaves this machine, and nothing stays in the home directory.
export DO_NOT_TRACK=1 HF_HUB_OFFLINE=1 HF_HOME=$work/huggingface GLOO_SOCKET_IFNAME=lo HOME=$work
cd "$here/ai"
timeout 1800 daos_server dev --engines 3 --targets 1 --size 256M --data-size 0 -- \
    python3 -m pytest -q -rsfE --disable-warnings -p no:cacheprovider -o faulthandler_timeout=600 --durations=3 \
    --basetemp "$work/tests" "$@"
