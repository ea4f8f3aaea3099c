#!/usr/bin/env bash
# libraries.sh WORK: builds libisal.a and libpmem.a in WORK/lib, once, with CC and NASM. Distributions differ in whether they have these
# libraries, and their libpmem needs a dozen others.
. "$(dirname "$0")/../../scripts/strict.sh"
work=$(realpath "$1")
cd "$(dirname "$0")/../.."
of=$({ cat packaging/portable/libraries.sh scripts/sources.tsv; echo "${ISAL_SOURCES:-} ${PMDK_SOURCES:-}"; } | sha256sum)
[ "$of" != "$(cat "$work/lib/built.of" 2>/dev/null)" ] || exit 0

build() {
    make -j"$(nproc)" -C "$work/isal" -f Makefile.unx lib units="erasure_code crc" CC="$CC -fPIC" AS="$NASM" DEBUG=
    cp "$work/isal/bin/isa-l.a" "$work/lib/libisal.a"
    # ndctl serves what the engine doesn't call: deep flushes, bad blocks, counts of unsafe shutdowns.
    make -j"$(nproc)" -C "$work/pmdk/src/libpmem" NDCTL_ENABLE=n EXTRA_CFLAGS=-Wno-error
    cp "$work/pmdk/src/nondebug/libpmem.a" "$work/lib"
}

echo "ISA-L and libpmem: building, a minute" >&2
scripts/source.sh isal "$work/isal"
scripts/source.sh pmdk "$work/pmdk"
mkdir -p "$work/lib"
# Not in a condition, where a failed step wouldn't end it.
trap 'tail -40 "$work/lib/log" >&2; echo "ISA-L or libpmem did not build: see $work/lib/log" >&2' EXIT
(build) >"$work/lib/log" 2>&1
trap - EXIT
echo "$of" >"$work/lib/built.of"
