# shellcheck shell=bash
# Sourced: a root file system with EL8's glibc 2.28, as conda-forge's sysroot has it, and no program at all.
toolchain=$PWD/target/portable/toolchain

make_root() { # make_root ROOT [LIBRARY...]: with libgcc_s and these other libraries of conda-forge
    local root=$1 library
    mkdir -p "$root"/{usr/lib64,etc,dev/shm,proc,sys,home/user}
    mkdir -m 1777 "$root/tmp"
    ln -s usr/lib64 "$root/lib64"
    cp -a "$toolchain"/x86_64-conda-linux-gnu/sysroot/lib64/{ld-*,lib*-2.28.so,lib*.so.[0-9]} "$root/usr/lib64"
    for library in libgcc_s.so.1 "${@:2}"; do
        install "$toolchain/lib/$library" "$root/usr/lib64"
    done
    echo "user:x:1000:1000::/home/user:" >"$root/etc/passwd"
    echo "user:x:1000:" >"$root/etc/group"
    chown 1000:1000 "$root/home/user"
    as_user "$root" /lib64/libc.so.6 | grep 'version 2\.28\.' >/dev/null
}

as_user() { # as_user ROOT [NAME=VALUE...] COMMAND...: as an ordinary user at home, with no other variables and no network but lo
    local root=$1 variables=(HOME=/home/user)
    shift
    while [[ $1 == *=* ]]; do
        variables+=("$1")
        shift
    done
    # shellcheck disable=SC2016 # for the inner shell
    unshare --mount --net --ipc --pid --kill-child bash -ec '
        ip link set lo up
        mount -t proc proc "$0/proc"
        mount -t sysfs -o ro sysfs "$0/sys"
        mount -t tmpfs tmpfs "$0/dev/shm"
        for device in null urandom; do
            touch "$0/dev/$device"
            mount --bind "/dev/$device" "$0/dev/$device"
        done
        "$@"
        exit' "$root" env -i "${variables[@]}" \
        "$(command -v unshare)" --root="$root" --wd=/home/user --setuid=1000 --setgid=1000 "$@"
}

# check_prefix ROOT PREFIX LIBDIR: every program and library of that installation loads there, with all its symbols, and the demo's
# C program, built by its headers and pkg-config files, runs on a system of it.
check_prefix() {
    local root=$1 prefix=$2 lib=$2/$3 file flags options=()
    [ "$prefix" != /usr ] || options=(--define-prefix)
    for file in "$root$prefix"/bin/*; do
        as_user "$root" LD_BIND_NOW=1 "${file#"$root"}" --help >/dev/null
    done
    target/portable/cc compat-tests/installs/load.c -ldl -o "$root/load"
    for file in "$root$lib"/lib{daos,dfs,ds3,duns,gurt,cart,ioil,pil4dfs}*; do
        cmp --silent --bytes 4 "$file" <(printf '\177ELF') || continue
        as_user "$root" /load "${file#"$root"}"
        # Nothing is looked for where it was built.
        if readelf --dynamic "$file" | grep -E 'R(UN)?PATH.*(\[|:)/'; then return 1; fi
    done
    # A link, since the shell splits what pkg-config says at spaces.
    ln -sfn "$root$prefix" "$root.prefix"
    flags=$(PKG_CONFIG_PATH=$root.prefix/$3/pkgconfig PKG_CONFIG_LIBDIR=$toolchain/lib/pkgconfig \
        pkg-config "${options[@]}" --cflags --libs daos dfs)
    # shellcheck disable=SC2086 # several words
    target/portable/cc -O2 demo/demo.c $flags -o "$root/home/user/demo"
    as_user "$root" "$prefix/bin/daos_server" dev --data-size 0 -- ./demo | tee "$root/said"
    grep -q '^POSIX .* written, read, listed' "$root/said"
}

check_licences() { # check_licences DIR [NAME...]
    local name
    for name in libfabric isa-l libpmem crates "${@:2}"; do
        grep -qi 'redistribution and use' "$1/COPYING.$name"
    done
    grep -q '^tokio ' "$1/COPYING.crates"
}
