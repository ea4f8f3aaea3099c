#!/usr/bin/env bash
# rpms.sh PACKAGES WORK: rpm installs the packages on glibc 2.28 and finds all that they require, and their files run. There is no shell and
# no systemd in that root, so scriptlets are only parsed; life.sh runs them.
. "$(dirname "$0")/../../scripts/strict.sh"
packages=$1 work=$2 root=$2/root
# shellcheck source=/dev/null
. compat-tests/installs/root.sh

[ "$(rpm -qp --queryformat '%{NAME}\n' "$packages"/daos-*.rpm | sort | xargs)" = "$(echo daos-rs{,-admin,-client,-devel,-s3,-server})" ]
rpm -qp --queryformat '%|POSTIN?{%{POSTIN}\n}|%|PREUN?{%{PREUN}\n}|%|POSTUN?{%{POSTUN}\n}|' "$packages"/daos-*.rpm >"$work/scriptlets"
sh -n "$work/scriptlets"
grep -q 'disable --now daos_server.service' "$work/scriptlets"
if grep % "$work/scriptlets"; then fail "macros are not expanded"; fi

# A package that stands for the distribution: it provides the libraries of the root, with their symbol versions.
make_root "$root" libuuid.so.1
{
    printf '%s\n' "Name: distribution" "Version: 8" "Release: 1" "Summary: -" "License: -" \
        "Provides: /bin/sh /usr/bin/pkg-config systemd libuuid-devel pkgconfig(uuid) rtld(GNU_HASH)"
    find "$root/usr/lib64" -type f | "$(rpm --eval '%{_rpmconfigdir}')/elfdeps" --provides | sed 's/^/Provides: /'
    printf '%s\n' %description %files
} >"$work/distribution.spec"
rpmbuild --quiet -bb --define "_topdir $work" "$work/distribution.spec"
rpm_there() { rpm --root "$root" --dbpath /var/lib/rpm "$@"; }
rpm_there --install --noscripts "$work"/RPMS/*/distribution-*.rpm "$packages"/daos-*.rpm

check_prefix "$root" /usr lib64
check_licences "$root/usr/share/doc/daos"
rpm_there --erase --noscripts daos-rs daos-rs-{admin,client,devel,s3,server}
if find "$root/usr" "$root/etc" -name '*daos*' | grep .; then fail "files are left"; fi
