#!/usr/bin/env bash
# aarch64.sh CARGO_ARGUMENT...: `cargo check` for aarch64, with the C parts compiled; nothing is linked or run. The C compiler is
# conda-forge's. The standard library is checked from its source (rust-src.sh), so Rust needs no second target.
. "$(dirname "$0")/strict.sh"
cd "$(dirname "$0")/.."
work=$PWD/target/aarch64
tools=$(scripts/rust-src.sh)
scripts/conda.sh "$work/c" gcc_impl_linux-aarch64=14 sysroot_linux-aarch64=2.28

mkdir -p "$work/include"
ln -sfn "$(pkg-config --variable=includedir libfabric)/rdma" "$(pkg-config --variable=includedir uuid)/uuid" "$work/include"
export CC_aarch64_unknown_linux_gnu=$work/c/bin/aarch64-conda-linux-gnu-gcc AR_aarch64_unknown_linux_gnu=$work/c/bin/aarch64-conda-linux-gnu-ar
export CFLAGS_aarch64_unknown_linux_gnu=-I$work/include
export BINDGEN_EXTRA_CLANG_ARGS_aarch64_unknown_linux_gnu="--sysroot=$work/c/aarch64-conda-linux-gnu/sysroot -I$work/include"
PATH=$tools/bin:$PATH RUSTC_BOOTSTRAP=1 cargo check -Zbuild-std --target aarch64-unknown-linux-gnu --target-dir "$work" \
    --ignore-rust-version --keep-going "$@"
echo "aarch64: the workspace compiles"
