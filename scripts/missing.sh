#!/usr/bin/env bash
# missing.sh PACKAGE...: for hosts without apt. Looks for what these packages of Debian would bring, however it was installed, and fails
# with a table of what isn't there.
# shellcheck disable=SC2317 # `need` calls the tests
. "$(dirname "$0")/strict.sh"

has() { for program; do command -v "$program" >/dev/null || return; done; }
links() { # links HEADER [ARGUMENT...]
    echo "int main(void) { return 0; }" | ${CC:-cc} -include "$1" -x c - -o /dev/null "${@:2}" 2>/dev/null
}
has_libclang() {
    [ -n "${LIBCLANG_PATH:-}" ] || PATH=$PATH:/sbin ldconfig -p 2>/dev/null | grep 'libclang[-.0-9]*\.so' >/dev/null ||
        compgen -G "$(llvm-config --libdir 2>/dev/null)/libclang.so*" >/dev/null
}

missing=()
need() { # need WHAT PACKAGES_OF_EL TEST...
    "${@:3}" || missing+=("$(printf '  %-44s %s' "$1" "$2")")
}
for package; do
    case $package in
    build-essential) need "cc, make, objcopy and patch" "gcc make binutils patch" has "${CC:-cc}" make objcopy patch ;;
    pkg-config) need pkg-config pkgconf-pkg-config has pkg-config ;;
    libclang-dev) need "libclang (or LIBCLANG_PATH)" clang-devel has_libclang ;;
    libtool) need libtoolize libtool has libtoolize ;;
    xz-utils) need xz xz has xz ;;
    uuid-dev) need "libuuid with its header" libuuid-devel links uuid/uuid.h -luuid ;;
    libpmem-dev) need libpmem.so libpmem-devel links stddef.h -lpmem ;;
    libisal-dev) need "libisal.so (ISA-L)" "isa-l-devel (EPEL)" links stddef.h -lisal ;;
    libfabric-dev) need "libfabric 1.17 or later, with libfabric.pc" libfabric-devel pkg-config --atleast-version 1.17 libfabric 2>/dev/null ;;
    libfabric-bin) need fi_info libfabric has fi_info ;;
    libsqlite3-dev) need "libsqlite3 with its header" sqlite-devel links sqlite3.h -lsqlite3 ;;
    iproute2) need ip iproute has ip ;;
    fuse3) need fusermount3 fuse3 has fusermount3 ;;
    acl) need "getfacl and setfacl" acl has getfacl setfacl ;;
    procps) need ps procps-ng has ps ;;
    golang-go) need go golang has go ;;
    protobuf-compiler) need protoc protobuf-compiler has protoc ;;
    golang-*-dev) need "$package in /usr/share/gocode" "" test -d /usr/share/gocode/src/google.golang.org/grpc ;;
    python3-venv) need "python3 with venv and pip" python3-pip python3 -c "import venv, ensurepip" 2>/dev/null ;;
    e2fsprogs) need mkfs.ext4 e2fsprogs has mkfs.ext4 ;;
    libnss-wrapper) need libnss_wrapper.so nss_wrapper links stddef.h -lnss_wrapper ;;
    python3-numpy) need "numpy for /usr/bin/python3" python3-numpy /usr/bin/python3 -c "import numpy" 2>/dev/null ;;
    rpm) need rpmbuild rpm-build has rpmbuild ;;
    # The builds of consumers do without these.
    ca-certificates | dpkg-dev | liburing-dev | zlib1g-dev | libaio-dev | libnuma-dev | flex | bison) ;;
    *) need "$package (Debian's name)" "" has "$package" ;;
    esac
done
[ ${#missing[@]} -gt 0 ] || exit 0
{
    echo "This host has no apt, so nothing is installed for you. Install these, and run make again:"
    printf '  %-44s %s\n' missing "package of Enterprise Linux"
    printf '%s\n' "${missing[@]}"
} >&2
exit 1
