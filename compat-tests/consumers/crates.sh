#!/usr/bin/env bash
# crates.sh STAGE: the crates that are published, packed as for that and unpacked elsewhere; the examples of daos-api from there, with what
# pkg-config finds, on a throw-away system.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
cd "$(dirname "$0")/../.."
target=$(realpath "$stage/..")/crates
elsewhere=$(mktemp -d)
trap 'rm -rf "$elsewhere"' EXIT

rm -f "$target"/package/*.crate
cargo package --allow-dirty --no-verify --target-dir "$target" -p daos-common -p daos-sys -p daos-api
for crate in "$target"/package/*.crate; do
    tar -xzf "$crate" -C "$elsewhere"
done
cd "$elsewhere"/daos-api-*
# In place of the registry.
here=()
for name in common sys; do
    here+=(--config "patch.crates-io.daos-$name.path='$(echo "$elsewhere"/daos-$name-*)'")
done
export PKG_CONFIG_PATH=$stage/lib/pkgconfig LD_LIBRARY_PATH=$stage/lib
cargo build "${here[@]}" --target-dir "$target" --examples
for example in measurements parts; do
    "$stage/bin/daos_server" dev -- "$target/debug/examples/$example"
    echo "$example: done"
done
