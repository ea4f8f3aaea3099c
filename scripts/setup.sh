#!/usr/bin/env bash
# setup.sh [build]: installs what building and testing need, or building alone: Debian packages, promtool and cargo-nextest. Safe to run again.
# On a host without apt, it says which packages are missing.
set -euo pipefail

"$(dirname "$0")/install.sh" build-essential pkg-config clang libclang-dev uuid-dev libfabric-dev libpmem-dev \
    libisal-dev liburing-dev dpkg-dev zlib1g-dev libaio-dev libnuma-dev flex bison autoconf automake libtool curl xz-utils

if ! command -v cargo >/dev/null; then
    echo "setup: no Rust toolchain: install Rust 1.95 or later with rustup (https://rustup.rs)" >&2
    exit 1
fi
[ "${1:-}" != build ] || exit 0

"$(dirname "$0")/install.sh" libfabric-bin iproute2 openssl valgrind fuse3
"$(dirname "$0")/promtool.sh" --version >/dev/null
if ! cargo nextest --version >/dev/null 2>&1; then
    echo "setup: installing cargo-nextest"
    cargo install --locked cargo-nextest
fi
