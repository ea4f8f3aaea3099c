#!/usr/bin/env bash
# Makes target/dist, the profile-guided build, after `cargo build --release`: the same programs and libraries, but those of the
# data path are optimised as a whole, and by a profile of a short run of training.c.
# It takes the llvm-profdata of the compiler's LLVM: rustup's (component llvm-tools), or Debian's, which is installed.
. "$(dirname "$0")/../../scripts/strict.sh"
cd "$(dirname "$0")/../.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
work=$target/tuning
host=$(rustc --print host-tuple)

profdata=$(rustc --print target-libdir)/../bin/llvm-profdata
if [ ! -x "$profdata" ]; then
    llvm=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
    profdata=llvm-profdata-$llvm
    command -v "$profdata" >/dev/null || scripts/install.sh "llvm-$llvm" || {
        echo "dist: no llvm-profdata of LLVM $llvm: run 'rustup component add llvm-tools', or take PROFILE=release" >&2
        exit 1
    }
fi

# build FOLDER FLAG CARGO_ARGUMENT...: the optimised build in FOLDER, with the data path compiled anew. Both builds name the same packages:
# their features are part of the names by which a profile knows functions. With --target the flag doesn't reach build scripts.
build() {
    local folder=$1 flag=$2
    # One for each: the libraries of both would have the same place, and be compiled each time.
    local cargo=$work/cargo-${folder##*/}
    shift 2
    rm -rf "$folder"
    RUSTFLAGS="${RUSTFLAGS:-} $flag" cargo build --profile dist --target "$host" --target-dir "$cargo" \
        -p daos-engine -p libdaos -p libdfs -p daos-bench "$@"
    mkdir -p "$folder"
    find "$target/release" "$cargo/$host/dist" -maxdepth 1 -type f -executable -exec ln -f {} "$folder" \;
}

build "$work/counting" "-Cprofile-generate=$work/counts" --lib --bin daos_engine

# The profile stays as long as what it was taken of: then nothing is compiled again.
of=$(cat "$work"/counting/{daos_engine,libdaos.so,libdfs.so} packaging/dist/* | sha256sum)
if [ "$of" != "$(cat "$work/profile.of" 2>/dev/null)" ]; then
    echo "dist: training, a minute" >&2
    stage=$work/stage
    packaging/stage.sh "$stage" counting "$work"
    "${CC:-cc}" -O2 -Wall -Werror -o "$work/training" packaging/dist/training.c -I"$stage/include" -L"$stage/lib" -ldfs -ldaos -lgurt
    system=$(mktemp -d)
    trap 'rm -rf "$system"' EXIT
    # In a folder of its own: the engine of a throw-away system is killed before it tells its counts.
    train() {
        DAOS_THIN_MEMORY=0 LD_LIBRARY_PATH=$stage/lib${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH} "$stage/bin/daos_server" dev --dir "$system/dev" "$@"
        rm -rf "$system/dev"
    }
    rm -rf "$work/counts"
    train --engines 3 --targets 1 --md-on-ssd -- "$work/training" EC_2P1G1 3000
    train --engines 2 --targets 1 --md-on-ssd -- "$work/training" RP_2G1 3000
    train --targets 2 --data-size 0 -- "$work/training" SX 10000
    if [ "$(find "$work/counts" -name '*.profraw' -size +0 | wc -l)" != 3 ]; then
        echo "dist: $work/counts lacks those of the engine, libdaos or libdfs" >&2
        exit 1
    fi
    # Sparse: functions that never ran, as those of rebuilds, are optimised as without a profile, not as cold ones.
    "$profdata" merge --sparse -o "$work/profile.profdata" "$work/counts"
    echo "$of" >"$work/profile.of"
fi

# Hot is what has 99.9 % of the counts, not 99: most are those of threads that wait actively.
build "$target/dist" "-Cprofile-use=$work/profile.profdata -Cllvm-args=-profile-summary-cutoff-hot=999000"
