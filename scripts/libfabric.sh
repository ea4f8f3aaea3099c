#!/usr/bin/env bash
# libfabric.sh FOLDER: puts libdaos_fabric.so there, the libfabric of `ofi+tcp`; why there is one: fabric/src/ofi/library.rs.
# It is Debian 13's source package, or the release in the folder LIBFABRIC_SOURCES (2.0 or later), with the provider tcp alone and one
# line changed. It is built once, in target/libfabric (LIBFABRIC_WORK): a minute.
set -euo pipefail
folder=$(realpath -m "$1")
cd "$(dirname "$0")/.."
work=${LIBFABRIC_WORK:-$PWD/target/libfabric}
of=$({ cat scripts/libfabric.sh; echo "${LIBFABRIC_SOURCES:-}"; } | sha256sum)

build() {
    cd "$work/sources"
    # Before 2.2, a connection that is closed without a word is kept for ever: after the end of its stream an older EAGAIN is in errno.
    sed -i '/^xnet_recv_cm_msg(/,/^}/s/^\tret = ofi_recv_socket(/\terrno = 0;\n&/' prov/tcp/src/xnet_cm.c
    [ -x configure ] || ./autogen.sh
    # Nothing that needs another library, hooks into the program's allocator, or looks for plug-ins.
    # With sh instead of bash, configure and libtool take a fifth less time.
    CONFIG_SHELL=/bin/sh /bin/sh ./configure --enable-only --enable-tcp --enable-static --disable-shared --with-pic --disable-dependency-tracking \
        --without-{dlopen,uring,cuda,ze,rocr,neuron,synapseai,gdrcopy,lttng} \
        --disable-{xpmem,kdreg2,memhooks-monitor,uffd-monitor}
    make -j"$(nproc)" src/libfabric.la
    # Without its destructor: programs still write while they end, as other libraries and stdio flush their buffers.
    objcopy --remove-section .fini_array src/.libs/libfabric.a
    # Under another name, and bound to itself: an MPI in the same process keeps the system's libfabric.
    "${CC:-cc}" -shared -o ../libdaos_fabric.so -Wl,-soname,libdaos_fabric.so,-Bsymbolic,--version-script,libfabric.map \
        -Wl,-z,defs,-z,relro,-z,now,--as-needed -Wl,--whole-archive src/.libs/libfabric.a -Wl,--no-whole-archive -latomic -lrt -ldl -pthread
}

if [ "$of" != "$(cat "$work/built.of" 2>/dev/null)" ]; then
    echo "libfabric: building, a minute" >&2
    rm -rf "$work"
    mkdir -p "$work"
    if [ -n "${LIBFABRIC_SOURCES:-}" ]; then
        cp -a "$LIBFABRIC_SOURCES/." "$work/sources"
    else
        scripts/debian-source.sh libfabric "$work/sources" trixie
    fi
    # Not in a condition, where a failed step wouldn't end it.
    trap 'tail -40 "$work/log" >&2; echo "libfabric did not build: see $work/log" >&2' EXIT
    (build) >"$work/log" 2>&1
    trap - EXIT
    echo "$of" >"$work/built.of"
fi
mkdir -p "$folder"
ln -f "$work/libdaos_fabric.so" "$folder/libdaos_fabric.so"
