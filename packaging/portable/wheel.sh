#!/usr/bin/env bash
# wheel.sh PROFILE DIR: puts there two wheels of pydaos: the plain one, and one for manylinux_2_28 that also has all that stage.sh lays out,
# in pydaos/system. Run by toolchain.sh.
. "$(dirname "$0")/../../scripts/strict.sh"
packages=$(realpath -m "$2")
cd "$(dirname "$0")/../.."
tools=$CARGO_TARGET_DIR/wheel-tools
scripts/conda.sh "$tools" python=3.12 pip setuptools wheel auditwheel patchelf
PATH=$tools/bin:$PATH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022

# From a copy: building leaves files where it runs.
mkdir "$work/source"
cp -r pydaos/{pyproject.toml,README.md,src} LICENSE "$work/source"
pip wheel --quiet --no-deps --no-index --no-build-isolation --wheel-dir "$work/plain" "$work/source"
wheel unpack --dest "$work/unpacked" "$work"/plain/*.whl >/dev/null
root=$(echo "$work"/unpacked/*)
info=$(echo "$root"/*.dist-info)
prefix=$root/pydaos/system

LIBDIR=lib packaging/stage.sh "$prefix" "$1"
rm -f "$prefix/bin/daos_bench" "$prefix/lib64"
packaging/portable/strip.sh "$prefix" --strip-unneeded
# A wheel can't hold links. Each library takes its soname, and what the linker looks for becomes a linker script.
for library in "$prefix"/lib/*.so.*.*; do
    soname=$(patchelf --print-soname "$library")
    mv "$library" "$prefix/lib/$soname"
    rm "$prefix/lib/${soname%.*}"
    echo "INPUT($soname)" >"$prefix/lib/${soname%.*}"
done
links=$(find "$prefix" -type l)
[ -z "$links" ] || { echo "wheel.sh: a wheel can't hold these links of stage.sh: $links" >&2; exit 1; }

cp packaging/portable/pydaos_launcher.py "$root"
{
    printf '\n[console_scripts]\n'
    find "$prefix/bin" -type f -printf '%f = pydaos_launcher:main\n' | sort
} >>"$info/entry_points.txt"
sed -i -e 's/^Root-Is-Purelib: .*/Root-Is-Purelib: false/' -e 's/^Tag: .*/Tag: py3-none-linux_x86_64/' "$info/WHEEL"

packaging/licences.sh "$info/licenses"
# libuuid is the one library that manylinux doesn't promise: auditwheel adds it. Its header opens with its licence.
sed '/\*\//q' "$PORTABLE_TOOLCHAIN/include/uuid/uuid.h" >"$info/licenses/COPYING.libuuid"
mkdir "$work/libraries" "$work/packed"
cp -a "$PORTABLE_TOOLCHAIN"/lib/libuuid.so.* "$work/libraries"
wheel pack --dest-dir "$work/packed" "$root" >/dev/null
LD_LIBRARY_PATH=$work/libraries auditwheel repair --plat manylinux_2_28_x86_64 --only-plat --wheel-dir "$work/plain" "$work"/packed/*.whl

mkdir -p "$packages"
rm -f "$packages"/pydaos-*.whl
mv "$work"/plain/*.whl "$packages"
ls "$packages"/pydaos-*.whl
