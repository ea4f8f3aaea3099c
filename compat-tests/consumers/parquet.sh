#!/usr/bin/env bash
# parquet.sh STAGE: a Parquet file written and read by the crate `parquet`, in a container that the crate `object_store` reaches
# through `daos-object-store`, on a throw-away system.
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
built=$(dirname "$stage")/parquet
# The program links libdaos.so, as any other that uses the crate.
LIBRARY_PATH=$stage/lib cargo build --locked --manifest-path "$here/parquet/Cargo.toml" --target-dir "$built"
LD_LIBRARY_PATH=$stage/lib "$stage/bin/daos_server" dev -- "$built/debug/parquet-on-daos"
