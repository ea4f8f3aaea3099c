#!/usr/bin/env bash
# pydaos.sh STAGE [PYTEST-ARGUMENT...]: the tests of pydaos/, installed as its users do, on a throw-away system. LONG=1 adds
# those with PyTorch, which it installs (some GB).
set -euo pipefail
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
python=$("$here/build.sh" pydaos "$stage")/bin/python
if [ "${LONG:-0}" = 1 ]; then
    "$python" -m pip install --quiet torch
else
    set -- --deselect tests/test_torch.py::test_with_pytorch "$@"
fi
cd "$here/../../pydaos"
PATH=$stage/bin:$PATH PYTHONDONTWRITEBYTECODE=1 timeout 600 "$stage/bin/daos_server" dev -- \
    "$python" -m pytest -q -rsfE -p no:cacheprovider -o faulthandler_timeout=120 --durations=3 "$@"
