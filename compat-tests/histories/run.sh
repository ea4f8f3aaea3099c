#!/usr/bin/env bash
# run.sh STAGE API_MODELS [OPTION]...: the models on containers with a past. STAGE is a build of release 0.3 or later, and API_MODELS
# this tree's program `api-models`. main.py has the options.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
models=$(realpath "$2")
shift 2
tests=$(realpath "$(dirname "$0")/..")
"$tests/../scripts/install.sh" fuse3 procps xz-utils
[ -w /dev/fuse ] || "$tests/../scripts/cannot-run.sh" "write-back in the histories" "/dev/fuse is missing, or not for this user"
"$tests/consumers/environment.sh" pydaos
environment=${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}/pydaos-python
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cc -O1 -Wall -Werror "$tests/tests/system/backups/contents.c" -I"$stage/include" -L"$stage/lib" -ldaos -lgurt -o "$work/contents"
ln -s "$models" "$work/api-models"
export PATH=$stage/bin:$work:$PATH LD_LIBRARY_PATH=$stage/lib
export PYTHONPATH=$tests/launcher:$tests/../pydaos/src PYTHONPYCACHEPREFIX=$environment/cache OPENBLAS_NUM_THREADS=1
"$environment/bin/python" -u "$tests/histories/main.py" "$@"
