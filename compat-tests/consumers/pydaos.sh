#!/usr/bin/env bash
# pydaos.sh STAGE [PYTEST-ARGUMENT...]: the tests of pydaos/, installed as its users do, on a throw-away system. LONG=1 adds
# those with PyTorch, which it installs (some GB), and more seeds for the differential tests.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
python=$("$here/build.sh" pydaos "$stage")/bin/python
limit_s=1800
if [ "${LONG:-0}" = 1 ]; then
    "$python" -m pip install --quiet torch
    export SEEDS=${SEEDS:-25}
    limit_s=3600
else
    set -- --deselect tests/test_torch.py::test_with_pytorch "$@"
fi
cd "$here/../../pydaos"
PATH=$stage/bin:$PATH PYTHONPYCACHEPREFIX=${python%/bin/python}/cache timeout "$limit_s" "$stage/bin/daos_server" dev -- \
    "$python" -m pytest -q -rsfE -p no:cacheprovider -o faulthandler_timeout=120 --durations=3 "$@"
