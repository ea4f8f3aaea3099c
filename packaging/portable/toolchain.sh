#!/usr/bin/env bash
# toolchain.sh COMMAND...: runs a command whose builds are for glibc 2.28 (EL8, SLES 15 SP3, manylinux_2_28), and go to target/portable.
# The compiler and the C library are conda-forge's. ISA-L and libpmem are linked statically (libraries.sh). Of this host, only the headers
# of libfabric are used. The command finds conda-forge's packages in PORTABLE_TOOLCHAIN.
. "$(dirname "$0")/../../scripts/strict.sh"
top=$(realpath "$(dirname "$0")/../..")
work=$top/target/portable
toolchain=$work/toolchain
packages=(gcc_impl_linux-64=14 sysroot_linux-64=2.28 libuuid nasm)

if [ "$(uname -m)" != x86_64 ]; then
    echo "portable builds are made on x86_64, not on $(uname -m): use make install" >&2
    exit 1
fi
"$top/scripts/install.sh" build-essential pkg-config libfabric-dev curl
"$top/scripts/conda.sh" "$toolchain" "${packages[@]}"
# Otherwise all that it links looks for libraries in the toolchain.
sed -i 's| *-rpath [^ }]*||g' "$toolchain"/lib/gcc/*/*/specs

mkdir -p "$work/include"
ln -sfn "$(pkg-config --variable=includedir libfabric)/rdma" "$toolchain/include/uuid" "$work/include"
cat >"$work/cc" <<END
#!/bin/sh
exec "$toolchain/bin/x86_64-conda-linux-gnu-gcc" -isystem "$work/include" -L"$work/lib" "\$@"
END
chmod +x "$work/cc"

export PORTABLE_TOOLCHAIN=$toolchain CARGO_TARGET_DIR=$work CC=$work/cc CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER=$work/cc
export BINDGEN_EXTRA_CLANG_ARGS="--sysroot='$toolchain/x86_64-conda-linux-gnu/sysroot' -isystem '$work/include'"
NASM=$toolchain/bin/nasm "$top/packaging/portable/libraries.sh" "$work"

# Cargo notices neither another compiler nor other static libraries.
of=$(cat "$toolchain/.packages" "$work/lib/built.of")
if [ "$of" != "$(cat "$work/built.of" 2>/dev/null)" ]; then
    rm -rf "$work"/{debug,demo,release,dist,tuning,libfabric}
    echo "$of" >"$work/built.of"
fi
exec "$@"
