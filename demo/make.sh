#!/usr/bin/env bash
# make.sh: `make demo`. Says what it is about to do, builds target/stage-release and fio, and runs the demo.
. "$(dirname "$0")/../scripts/strict.sh"
cd "$(dirname "$0")/.."
stage=$PWD/target/stage-release

cat <<'TXT'
make demo: builds DAOS, starts a system from nothing, and runs a C program and fio on it.
The first time this takes 8 to 15 minutes on two cores and 2 GB of disk; after that, seconds.
It installs missing Debian packages with apt, and downloads crates and the sources of libfabric and fio.
TXT
step() { printf '\n[%s/4, %d:%02d] %s\n' "$1" $((SECONDS / 60)) $((SECONDS % 60)) "$2"; }

step 1 "the host, its packages, and the source of fio"
scripts/setup.sh demo
step 2 "DAOS: libfabric, then about 300 crates"
make --no-print-directory stage PROFILE=demo STAGE="$stage" LEFT_OUT=daos-csi
step 3 "fio with its DFS engine"
compat-tests/consumers/build.sh fio "$stage" >/dev/null
step 4 "the demo"
exec demo/run.sh "$stage"
