#!/usr/bin/env bash
# setup.sh [build|demo|lint|test]: checks the host, then installs and downloads what that goal needs (test, if none is named), so that
# nothing is found missing after a long build. Safe to run again. On a host without apt, it says which packages are missing.
. "$(dirname "$0")/strict.sh"
cd "$(dirname "$0")/.."
goal=${1:-test}
nextest=0.9.155

scripts/preflight.sh "$goal" || exit
packages=(build-essential pkg-config clang libclang-dev uuid-dev libfabric-dev libpmem-dev libisal-dev liburing-dev dpkg-dev
    zlib1g-dev libaio-dev libnuma-dev flex bison autoconf automake libtool curl ca-certificates xz-utils)
# For bindings/control.
control=(protobuf-compiler golang-google-grpc-dev golang-google-protobuf-dev golang-gopkg-yaml.v3-dev)
case $goal in
lint) packages+=(git python3-venv shellcheck golang-go "${control[@]}") ;;
test) packages+=(git python3-venv golang-go libfabric-bin iproute2 openssl valgrind fuse3 procps e2fsprogs mount acl fio sqlite3
    rclone s3cmd s3fs libnss-wrapper python3-numpy "${control[@]}") ;;
esac
scripts/install.sh "${packages[@]}" || exit

if [ "$goal" = demo ] || [ "$goal" = test ]; then
    scripts/debian-source.sh fio "${DAOS_CONSUMERS:-$HOME/.cache/daos-consumers}/fio" || exit
fi
if [ "$goal" = lint ] || [ "$goal" = test ]; then
    scripts/promtool.sh --version >/dev/null
fi
if [ "$goal" = test ] && ! cargo nextest --version >/dev/null 2>&1; then
    echo "setup: building cargo-nextest $nextest, some minutes"
    CARGO_PROFILE_DEV_DEBUG=false cargo install --quiet --debug --locked "cargo-nextest@$nextest"
fi
