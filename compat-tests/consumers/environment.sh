#!/usr/bin/env bash
# environment.sh pydaos|s3|ai|pjdfstest...: downloads what a consumer's tests need from its registries, once, into the consumers' cache.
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

# PyTorch is conda-forge's, and LMCache comes without its packages for CUDA: those of PyPI would take several GB more.
ai_python() {
    local prefix=$cache/ai-python conda=(python=3.13 pip pytorch-cpu=2.14 numpy=2.2) lmcache=lmcache==0.5.7.post1
    local others=(datasets==5.3.0 safetensors==0.8.0 pytest) needed
    local packages="${conda[*]} $lmcache ${others[*]}"
    [ "$(cat "$prefix/.packages" 2>/dev/null)" != "$packages" ] || return 0
    command -v micromamba >/dev/null || fail "ai: PyTorch comes from conda-forge; install micromamba (https://mamba.readthedocs.io)"
    echo "installing $packages in $prefix"
    rm -rf "$prefix"
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "${conda[@]}"
    local install=("$prefix/bin/pip" install --quiet --disable-pip-version-check --root-user-action=ignore --no-warn-conflicts)
    "${install[@]}" --no-deps "$lmcache"
    mapfile -t needed < <(sed -n 's/^Requires-Dist: //p' "$prefix"/lib/python3.13/site-packages/lmcache-*.dist-info/METADATA |
        grep -vE '^(cuda|cufile|cupy)|extra ==')
    "${install[@]}" "${needed[@]}" "${others[@]}"
    echo "$packages" >"$prefix/.packages"
}

if [ "${1:-}" = --python ]; then
    python_with "${@:2}" >&2
    echo "$cache/$2"
    exit
fi
for name; do
    case $name in
    pydaos) python_with pydaos-python setuptools wheel pytest numpy fsspec pandas pyarrow zarr dask ;;
    s3) python_with s3-python boto3==1.45.14 pytest ;;
    ai) ai_python ;;
    pjdfstest)
        [ -x "$cache/pjdfstest/bin/pjdfstest" ] ||
            CARGO_PROFILE_DEV_DEBUG=false cargo install --quiet --debug --locked --root "$cache/pjdfstest" pjdfstest@0.2.2
        ;;
    *) fail "no consumer named $name has an environment (pydaos, s3, ai, pjdfstest)" ;;
    esac
done >&2
