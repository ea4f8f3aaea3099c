#!/usr/bin/env bash
# run.sh ARGUMENTS: runs daos_sim from a copy of the tree that has the patches beside this script. They add bugs that the simulator can
# switch on. The copy has a build directory of its own, so that nothing patched gets into a release.
. "$(dirname "$0")/../../scripts/strict.sh"
cd "$(dirname "$0")/../.."
export CARGO_TARGET_DIR=$PWD/target/planted
tree=$CARGO_TARGET_DIR/tree

rm -rf "$tree"
mkdir -p "$tree"
git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$tree"
git apply --directory=target/planted/tree sim/planted/*.patch
cd "$tree"
exec cargo run -q --release -p daos-sim --features planted -- "$@"
