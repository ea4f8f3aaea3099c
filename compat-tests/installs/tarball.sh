#!/usr/bin/env bash
# tarball.sh PACKAGES WORK: the tarball on glibc 2.28, where it was unpacked and after a move.
. "$(dirname "$0")/../../scripts/strict.sh"
packages=$1 root=$2/root
# shellcheck source=/dev/null
. compat-tests/installs/root.sh

make_root "$root" libuuid.so.1
mkdir "$root/opt"
tar -C "$root/opt" -xf "$packages"/daos-*.tar.gz
unpacked=$(echo "$root"/opt/daos-*)
check_prefix "$root" "${unpacked#"$root"}" lib
check_licences "$unpacked/share/doc/daos"
mv "$unpacked" "$root/home/user/any other folder"
check_prefix "$root" "/home/user/any other folder" lib

# ISA-L is linked in another way than in other builds.
head -c 3000000 /dev/urandom >"$root/home/user/original"
in_system() { as_user "$root" "/home/user/any other folder/bin/daos_server" dev --dir kept --engines 3 --targets 1 --size 256M --data-size 0 -- "$@"; }
in_system daos container create dev coded --type POSIX --file-oclass EC_2P1G1 --properties rd_lvl:rank,rd_fac:1 >/dev/null
in_system daos filesystem copy --src original --dst daos://dev/coded/file >/dev/null
in_system daos filesystem copy --src daos://dev/coded/file --dst copy >/dev/null
cmp "$root/home/user/"{original,copy}
