#!/usr/bin/env bash
# licences.sh DIR: puts there, as COPYING.NAME, the licences of what others have written and the programs and libraries contain.
. "$(dirname "$0")/../scripts/strict.sh"
dir=$(realpath -m "$1")
cd "$(dirname "$0")/.."
target=${CARGO_TARGET_DIR:-target}
install -D -m 644 "${LIBFABRIC_WORK:-$target/libfabric}/sources/COPYING" "$dir/COPYING.libfabric"
if [ -n "${PORTABLE_TOOLCHAIN:-}" ]; then
    install -m 644 "$target/isal/LICENSE" "$dir/COPYING.isa-l"
    install -m 644 "$target/pmdk/LICENSE" "$dir/COPYING.libpmem"
fi
# A distribution's Rust has it elsewhere.
std=$(rustc --print sysroot)/share/doc/rust/COPYRIGHT-library.html
[ ! -f "$std" ] || install -m 644 "$std" "$dir/COPYING.rust-std.html"
scripts/install.sh python3
cargo metadata --quiet --locked --format-version 1 --filter-platform "$(rustc --print host-tuple)" |
    python3 packaging/crate_licences.py >"$dir/COPYING.crates"
