#!/usr/bin/env bash
# libfabric.sh FOLDER: puts libdaos_fabric.so there, the libfabric of `ofi+tcp`; why there is one: fabric/src/ofi/library.rs.
# It is the release that sources.tsv pins, or what LIBFABRIC_SOURCES names (source.sh; 2.0 or later), with the provider tcp alone and the
# changes in patches/. It is built once, in target/libfabric (LIBFABRIC_WORK): a minute.
. "$(dirname "$0")/strict.sh"
folder=$(realpath -m "$1")
cd "$(dirname "$0")/.."
work=${LIBFABRIC_WORK:-$(realpath -m "${CARGO_TARGET_DIR:-target}")/libfabric}
of=$({ cat scripts/libfabric.sh scripts/patches/libfabric-*; grep ^libfabric scripts/sources.tsv; echo "${LIBFABRIC_SOURCES:-}"; } | sha256sum)

apply() { # apply PATCH: exactly, unless the sources have it already
    local patch=(patch --directory "$work/sources" --strip 1 --fuzz 0 --force --quiet --input "$PWD/$1")
    "${patch[@]}" --reverse --dry-run >/dev/null || "${patch[@]}" >&2 || {
        echo "libfabric: $1 does not apply to ${LIBFABRIC_SOURCES:-the pinned release}: adapt it, or take another release" >&2
        exit 1
    }
}

build() {
    local environment=$PWD/scripts/patches/libfabric-environment.c
    cd "$work/sources"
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
        -O2 -fPIC "$environment" -Wl,--wrap=getenv \
        -Wl,-z,defs,-z,relro,-z,now,--as-needed -Wl,--whole-archive src/.libs/libfabric.a -Wl,--no-whole-archive -latomic -lrt -ldl -pthread
}

if [ "$of" != "$(cat "$work/built.of" 2>/dev/null)" ]; then
    echo "libfabric: building, a minute" >&2
    rm -rf "$work"
    mkdir -p "$work"
    scripts/source.sh libfabric "$work/sources"
    if grep -qs '^AC_INIT(\[libfabric\], *\[2\.[01]\.' "$work/sources/configure.ac"; then
        apply scripts/patches/libfabric-closed-connection.patch
    fi
    # Not in a condition, where a failed step wouldn't end it.
    trap 'tail -40 "$work/log" >&2; echo "libfabric did not build: see $work/log" >&2' EXIT
    (build) >"$work/log" 2>&1
    trap - EXIT
    echo "$of" >"$work/built.of"
fi
mkdir -p "$folder"
ln -f "$work/libdaos_fabric.so" "$folder/libdaos_fabric.so"
