#!/usr/bin/env bash
# wheel.sh PACKAGES WORK: the manylinux wheel where there is only Python, the oldest that pydaos takes. It runs the page's programs.
. "$(dirname "$0")/../../scripts/strict.sh"
packages=$1 root=$2/root
# shellcheck source=/dev/null
. compat-tests/installs/root.sh
scripts/conda.sh target/portable/python python=3.9 pip

# numpy's wheels take these two from the host, as manylinux allows.
make_root "$root" libstdc++.so.6 libz.so.1
cp -a target/portable/python "$root/python"
wheel=$(echo "$packages"/pydaos-*manylinux*.whl)
cp "$wheel" "$root/home/user"
target/portable/python/bin/python -m pip download --quiet --only-binary :all: --platform manylinux_2_28_x86_64 --platform manylinux2014_x86_64 \
    --dest "$root/wheels" pandas fsspec pytest
awk -v dir="$root/home/user/" '/^```/ { file = /^```python ./ ? dir $2 : ""; next } file { print > file }' "${INSTALL_PAGE:?}"
as_user "$root" /python/bin/python -m venv venv
in_venv() { as_user "$root" PATH=/home/user/venv/bin "$@"; }

began=$SECONDS
in_venv pip install --quiet --no-index --find-links /wheels "./${wheel##*/}" pandas
in_venv python frame.py | grep Bergen
took=$((SECONDS - began))
echo "from pip install to the frame: $took s"

in_venv daos_server dev --data-size 0 -- daos container list dev | grep -w dev
in_venv pip install --quiet --no-index --find-links /wheels pytest
in_venv pytest -q test_store.py
prefix=$(in_venv python -c 'import pydaos; print(pydaos.prefix())')
for program in "$root$prefix"/bin/*; do
    [ -x "$root/home/user/venv/bin/${program##*/}" ]
done
# For the demo's own use of it; the wheel has run without.
install "${toolchain:?}/lib/libuuid.so.1" "$root/usr/lib64"
check_prefix "$root" "$prefix" lib
check_licences "$root$prefix"/../../pydaos-*.dist-info/licenses libuuid
[ "$took" -lt 60 ] || { echo "that is more than a minute" >&2; exit 1; }
