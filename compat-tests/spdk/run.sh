#!/usr/bin/env bash
# run.sh STAGE [PART...]: the tests of a stage whose engine has SPDK, and of the packages in PACKAGES; `make spdk` runs it.
# The part aio is the device suite and whole systems on SPDK's aio driver. The others are those of ../guest/spdk.sh.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
shift
here=$(realpath "$(dirname "$0")")
[ $# -gt 0 ] || set -- aio suite setup faults package power unflushed
cd "$here/../.."
cargo clippy -p daos-blob --features spdk --all-targets -- -D warnings
DEVICE_SUITE=$(cargo test -p daos-blob --features spdk --lib --no-run --message-format json | grep -oP '"executable":"\K[^"]+')
PREPARE=$(grep -m 1 -oP '^\$ \K.*' "$PWD/docs/spdk.md")
export DEVICE_SUITE PREPARE
for part; do
    if [ "$part" = aio ]; then
        "$DEVICE_SUITE" --quiet --test-threads 1 tests::spdk::
        "$here/aio.sh" "$stage"
    else
        "$here/../guest/spdk.sh" "$stage" "$part"
    fi
done
