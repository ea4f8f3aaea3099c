#!/usr/bin/env bash
# old-release.sh NUMBER: prints the stage of an earlier release. It is built from this repository's history, once, in target/release-NUMBER.
. "$(dirname "$0")/strict.sh"
top=$(realpath "$(dirname "$0")/..")
case $1 in
0.2) commit=0547249547076376f58fa7f20baf567ccef9d81c ;;
0.3) commit=fcad4078bbc98a8a80d9ce906bd3ebd13daba524 ;;
*) fail "release $1 can't be built here: take 0.2 or 0.3" ;;
esac
work=$top/target/release-$1

if [ ! -d "$work/stage" ]; then
    git -C "$top" cat-file -e "$commit^{commit}" || fail "this clone lacks release $1: git fetch --unshallow"
    mkdir -p "$work"
    git -C "$top" archive "$commit" | tar -x -C "$work"
    "$top/scripts/libfabric.sh" "$work/target/debug" >&2
    cd "$work"
    export CARGO_TARGET_DIR=$work/target CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
    cargo build --locked --workspace --exclude=daos-{compat-tests,counts,formats,fuzz,object-store,sim} >&2
    packaging/stage.sh "$work/staging" debug >&2
    rm -rf "$work/target"
    mv "$work/staging" "$work/stage"
fi
echo "$work/stage"
