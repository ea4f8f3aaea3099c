#!/usr/bin/env bash
# spdk.sh: prints the PKG_CONFIG_PATH with which the engine's feature `spdk` builds: the given one, if pkg-config finds an SPDK by it.
# Otherwise it builds the release that sources.tsv pins, or what SPDK_SOURCES names (source.sh; 26.01 or later, with its submodules):
# once, in target/spdk (SPDK_WORK), and only the static libraries that the engine links.
. "$(dirname "$0")/strict.sh"
cd "$(dirname "$0")/.."
if [ -z "${SPDK_SOURCES:-}" ] && pkg-config --exists spdk_bdev_nvme; then
    echo "${PKG_CONFIG_PATH:-}"
    exit
fi
work=${SPDK_WORK:-$(realpath -m "${CARGO_TARGET_DIR:-target}")/spdk}
of=$({ cat scripts/spdk.sh; grep ^spdk scripts/sources.tsv; echo "$work ${SPDK_SOURCES:-}"; } | sha256sum)

build() {
    cd "$work/sources"
    # SPDK would take our commit for its own.
    export GIT_CEILING_DIRECTORIES=$work
    # Without an assembler SPDK does without its own ISA-L, which would clash with the engine's.
    mkdir ../bin
    ln -s /bin/false ../bin/nasm
    # Not for this machine's processor alone, which is SPDK's default.
    local processor=armv8-a
    [ "$(uname -m)" != x86_64 ] || processor=nehalem
    PATH=$work/bin:$PATH ./configure --target-arch=$processor --disable-{tests,unit-tests,examples,apps} \
        --without-{vhost,virtio,nvme-cuse,fsdev,aio-fsdev}
    make mk/cc.mk include/spdk/{config,version}.h build_dir
    # Debian's meson needs Debian's Python.
    PATH=/usr/bin:$PATH make -C dpdkbuild DPDK_DRIVERS="bus/pci mempool/ring" DPDK_LIBS="eal mempool pci ring"
    local library
    for library in include lib/{log,util,json,jsonrpc,rpc,trace,thread,dma,keyring,sock,notify,init,accel,bdev,nvme,env_dpdk} module/bdev/{aio,nvme}; do
        make -j"$(nproc)" -C "$library" all
    done
    make -C module "$PWD/build/lib/pkgconfig/spdk_syslibs.pc"
    # The layers require lists of all their modules, of which no others are built.
    for library in spdk_{accel,bdev,keyring,sock}_modules; do
        scripts/pc_libs.sh "" "" None "$library" >"build/lib/pkgconfig/$library.pc"
    done
}

if [ "$of" != "$(cat "$work/built.of" 2>/dev/null)" ]; then
    scripts/install.sh meson python3-pyelftools libaio-dev libnuma-dev libssl-dev uuid-dev xz-utils >&2
    echo "SPDK: building, a few minutes" >&2
    rm -rf "$work"
    mkdir -p "$work"
    scripts/source.sh spdk "$work/sources"
    # Not in a condition, where a failed step wouldn't end it.
    trap 'tail -40 "$work/log" >&2; echo "SPDK did not build: see $work/log" >&2' EXIT
    (build) >"$work/log" 2>&1
    trap - EXIT
    echo "$of" >"$work/built.of"
fi
echo "$work/sources/build/lib/pkgconfig"
