#!/usr/bin/env bash
# control.sh STAGE [PYTEST-ARGUMENT...]: the tests in control/: the Go and Python clients of the management API, and the examples of its
# page, on three servers with certificates. LONG=1 adds those with hung servers, which wait for timeouts.
# control.sh --prepare: only installs what they need, and builds the Go driver.
. "$(dirname "$0")/../../scripts/strict.sh"
here=$(realpath "$(dirname "$0")")
top=$(realpath "$here/../..")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

"$top/scripts/install.sh" protobuf-compiler procps
venv=$("$here/environment.sh" --python control-python grpcio protobuf PyYAML cryptography pytest 'setuptools>=70.1')
(cd "$here/control/driver" && "$top/bindings/control/go.sh" build -o "$work/control-driver" .)
[ "$1" != --prepare ] || exit 0
stage=$(realpath "$1")
shift
if [ "$(id -u)" != 0 ]; then
    "$top/scripts/cannot-run.sh" "management API" "its servers need root"
    exit
fi

# As a user gets it, and from a copy: building leaves files where it runs.
cp -r "$top/bindings/control/python" "$work/source"
"$venv/bin/pip" install --quiet --disable-pip-version-check --no-deps --no-index --no-build-isolation --target "$work/python" "$work/source"

cd "$here/control"
[ "${LONG:-0}" = 1 ] || set -- --ignore test_timeouts.py "$@"
export STAGE=$stage PATH=$stage/bin:$work:$PATH PYTHONPATH=$work/python:$here/../launcher PYTHONPYCACHEPREFIX=$venv/cache
timeout 900 "$venv/bin/python" -m pytest -q -rfE -p no:cacheprovider --basetemp "$work/tests" --durations=3 "$@"
