#!/usr/bin/env bash
# rust-src.sh: prints the prefix of a Rust that has the sources of its standard library, for `-Zbuild-std`: the host's, if it has the
# component rust-src, or else conda-forge's newest, in target/rust-src. That may be older than our `rust-version`, so callers pass
# `--ignore-rust-version`.
. "$(dirname "$0")/strict.sh"
cd "$(dirname "$0")/.."
prefix=$(rustc --print sysroot)
if [ ! -d "$prefix/lib/rustlib/src/rust/library" ]; then
    prefix=$PWD/target/rust-src
    scripts/conda.sh "$prefix" --no-deps rust "rust-std-$(uname -m)-unknown-linux-gnu" rust-src >&2
    echo "rust-src.sh: this Rust lacks the component rust-src; taking conda-forge's $("$prefix/bin/rustc" --version)" >&2
fi
realpath "$prefix"
