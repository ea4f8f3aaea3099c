#!/usr/bin/env bash
# environment.sh pydaos|s3|pjdfstest...: downloads what a consumer's tests need from PyPI or crates.io, once, into the consumers' cache.
# environment.sh --python DIRECTORY PACKAGE...: a Python environment with these packages there; prints its path.
. "$(dirname "$0")/../../scripts/strict.sh"
cache=${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}
mkdir -p "$cache"
exec 9>"$cache/.lock-environment"
flock 9

python_with() { # python_with DIRECTORY PACKAGE...
    local venv=$cache/$1
    shift
    [ "$(cat "$venv/.packages" 2>/dev/null)" != "$*" ] || return 0
    echo "installing $* in $venv"
    "$(dirname "$0")/../../scripts/install.sh" python3-venv
    python3 -m venv "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check --no-compile "$@"
    echo "$*" >"$venv/.packages"
}

if [ "${1:-}" = --python ]; then
    python_with "${@:2}" >&2
    echo "$cache/$2"
    exit
fi
for name; do
    case $name in
    pydaos) python_with pydaos-python setuptools wheel pytest numpy fsspec pandas pyarrow zarr dask ;;
    s3) python_with s3-python boto3==1.43.11 pytest ;;
    pjdfstest)
        [ -x "$cache/pjdfstest/bin/pjdfstest" ] ||
            CARGO_PROFILE_DEV_DEBUG=false cargo install --quiet --debug --locked --root "$cache/pjdfstest" pjdfstest@0.2.2
        ;;
    *) fail "no consumer named $name has an environment (pydaos, s3, pjdfstest)" ;;
    esac
done >&2
