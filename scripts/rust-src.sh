#!/usr/bin/env bash
# rust-src.sh: prints the prefix of a Rust of our `rust-version` that has the sources of its standard library, for `-Zbuild-std`. It is
# conda-forge's, in target/rust-src: a site's rustup may have no such component.
. "$(dirname "$0")/strict.sh"
cd "$(dirname "$0")/.."
rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
scripts/conda.sh target/rust-src --no-deps "rust=$rust" "rust-std-$(uname -m)-unknown-linux-gnu=$rust" "rust-src=$rust"
realpath target/rust-src
