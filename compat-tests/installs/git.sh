#!/usr/bin/env bash
# git.sh PACKAGES WORK: the plain pydaos from a git URL, that of this tree's last commit, on the programs of the tarball.
set -euo pipefail
packages=$1 work=$2
scripts/install.sh python3-venv git
python3 -m venv "$work/venv"
"$work/venv/bin/pip" install --quiet "git+file://$PWD@$(git rev-parse HEAD)#subdirectory=pydaos"
mkdir "$work/daos"
tar -C "$work/daos" --strip-components=1 -xf "$packages"/daos-*.tar.gz
PATH=$work/daos/bin:$PATH "$work/venv/bin/python" - <<'END'
import fsspec, pydaos

with pydaos.dev(data_size=0) as system:
    fs = fsspec.filesystem("daos")
    fs.pipe(f"{system.url}/a", b"one")
    assert fs.cat(f"{system.url}/a") == b"one"
END
