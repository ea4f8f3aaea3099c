#!/usr/bin/env bash
# glibc.sh STAGE [BUILT]: the process trees of tests/system/trees under both interception libraries, with the C libraries of EL8, EL9 and EL10
# (conda-forge's sysroots, which hold the distributions' binaries) and of this machine. The client's libraries are those of `make portable`,
# in target/portable/BUILT (debug); the servers and dfuse are STAGE's.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
cd "$(dirname "$0")/../.."
work=$PWD/target/glibc
cc=$PWD/target/portable/cc

packaging/portable/toolchain.sh packaging/stage.sh "$work/stage" "${2:-debug}"
cp -L target/portable/toolchain/lib/lib{gcc_s.so.1,uuid.so.1} "$work/stage/lib"

# Where every user can run them.
public=$(mktemp -d)
trap 'rm -rf "$public"' EXIT
chmod 755 "$public"
cp -a "$work/stage/lib" "$public"
"$cc" -O1 -o "$public/worker" compat-tests/c/trees/worker.c
for version in 2.28 2.34 2.39 own; do
    worker=$public/worker
    if [ "$version" != own ]; then
        scripts/conda.sh "$work/$version" --no-deps "sysroot_linux-64=$version"
        mkdir "$public/$version"
        cp -L "$work/$version"/x86_64-conda-linux-gnu/sysroot/lib64/{ld-linux*,lib{c,dl,m,pthread,rt,util}.so.?} "$public/$version"
        worker="$public/$version/ld-linux-x86-64.so.2 --library-path $public/$version:$public/lib $worker"
        [ "$($worker --version)" = "$version" ]
    fi
    echo "glibc $($worker --version)"
    DAOS_STAGE=$stage TREES_WORKER=$worker TREES_LIBRARIES=$public/lib cargo nextest run --workspace --features daos-sim/planted -E 'test(/^trees::with_/)'
done
echo "glibc: all passed"
