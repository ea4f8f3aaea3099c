#!/usr/bin/env bash
# glibc.sh STAGE: the process trees of tests/system/trees under both interception libraries, with the C libraries of EL8, EL9 and EL10
# (conda-forge's sysroots, which hold the distributions' binaries) and of this machine. The client's libraries are built once, against
# the oldest, in target/glibc; the servers and dfuse are STAGE's.
set -euo pipefail
stage=$(realpath "$1")
cd "$(dirname "$0")/../.."
work=$PWD/target/glibc
triple=x86_64-unknown-linux-gnu
command -v micromamba >/dev/null || exec scripts/cannot-run.sh glibc "micromamba is not installed"

get() { # get DIRECTORY ARGUMENT...
    [ -d "$work/$1/conda-meta" ] || micromamba create --quiet --yes --channel conda-forge --prefix "$work/$1" "${@:2}" >/dev/null
}
get compiler gcc_impl_linux-64 sysroot_linux-64=2.28 isa-l
cc=$work/compiler/bin/x86_64-conda-linux-gnu-gcc

# Of this machine's headers, only those of libfabric and libuuid.
mkdir -p "$work/include"
ln -sfn /usr/include/{rdma,uuid} "$work/include"
CC=$cc LIBFABRIC_WORK=$work/libfabric scripts/libfabric.sh "$work/$triple/debug"
CFLAGS_x86_64_unknown_linux_gnu=-I$work/include CC_x86_64_unknown_linux_gnu=$cc CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER=$cc LIBRARY_PATH=$work/compiler/lib \
    cargo build --quiet --target "$triple" --target-dir "$work" --package=lib{daos,daos-common,gurt,dfs,duns,ioil,pil4dfs}
packaging/stage.sh "$work/stage" "$triple/debug" "$work"
cp -L "$work"/compiler/lib/lib{gcc_s.so.1,isal.so.2} "$work/stage/lib"

# Where every user can run them.
public=$(mktemp -d)
trap 'rm -rf "$public"' EXIT
chmod 755 "$public"
cp -a "$work/stage/lib" "$public"
"$cc" -O1 -o "$public/worker" compat-tests/c/trees/worker.c
for version in 2.28 2.34 2.39 own; do
    worker=$public/worker
    if [ "$version" != own ]; then
        get "$version" --no-deps "sysroot_linux-64=$version"
        mkdir "$public/$version"
        cp -L "$work/$version"/x86_64-conda-linux-gnu/sysroot/lib64/{ld-linux*,lib{c,dl,m,pthread,rt,util}.so.?} "$public/$version"
        worker="$public/$version/ld-linux-x86-64.so.2 --library-path $public/$version:$public/lib $worker"
        [ "$($worker --version)" = "$version" ]
    fi
    echo "glibc $($worker --version)"
    DAOS_STAGE=$stage TREES_WORKER=$worker TREES_LIBRARIES=$public/lib cargo nextest run --workspace -E 'test(/^trees::with_/)'
done
echo "glibc: all passed"
