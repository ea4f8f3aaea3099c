#!/usr/bin/env bash
# Installs what building and testing need: Debian packages, and cargo-nextest. Safe to run again.
set -euo pipefail

"$(dirname "$0")/install.sh" build-essential pkg-config clang libclang-dev uuid-dev libfabric-dev libfabric-bin libpmem-dev \
    libisal-dev liburing-dev dpkg-dev zlib1g-dev libaio-dev libnuma-dev flex bison iproute2 openssl valgrind \
    autoconf automake libtool

if ! command -v cargo >/dev/null; then
    echo "setup: no Rust toolchain: Debian 12's is too old; install Rust 1.95 or later with rustup (https://rustup.rs)" >&2
    exit 1
fi
if ! cargo nextest --version >/dev/null 2>&1; then
    echo "setup: installing cargo-nextest"
    cargo install --locked cargo-nextest
fi
