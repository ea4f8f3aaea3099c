#!/usr/bin/env bash
# upgrade.sh STAGE: a rolling upgrade from release 0.2 to STAGE, by the commands of the manual. That release is built from this repository's
# history, once, in target/release-0.2; OLD_STAGE names another build of it.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
top=$(realpath "$(dirname "$0")/../..")
commit=0547249547076376f58fa7f20baf567ccef9d81c

build() { # build DIRECTORY
    git -C "$top" cat-file -e "$commit^{commit}" || { echo "upgrade: this clone lacks release 0.2: git fetch --unshallow" >&2; exit 1; }
    mkdir -p "$1"
    git -C "$top" archive "$commit" | tar -x -C "$1"
    "$top/scripts/libfabric.sh" "$1/target/debug"
    cd "$1"
    export CARGO_TARGET_DIR=$1/target CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
    cargo build --locked --workspace --exclude=daos-{compat-tests,counts,formats,object-store,s3,sim}
    packaging/stage.sh "$1/staging" debug
    rm -rf "$1/target"
    mv "$1/staging" "$1/stage"
}

if [ -z "${OLD_STAGE:-}" ]; then
    OLD_STAGE=$top/target/release-0.2/stage
    [ -d "$OLD_STAGE" ] || (build "$top/target/release-0.2")
fi
"$top/scripts/install.sh" jq
OLD_STAGE=$(realpath "$OLD_STAGE") PAGE="$top/docs/upgrading.md" DRILLS_FILE=upgrade.py exec "$top/compat-tests/drills/run.sh" "$stage"
