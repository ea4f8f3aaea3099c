#!/usr/bin/env bash
# rpms.sh PROFILE DIR: puts there the packages of daos.spec, laid out for Enterprise Linux and SLES on whatever host. Run by toolchain.sh.
. "$(dirname "$0")/../../scripts/strict.sh"
packages=$(realpath -m "$2")
cd "$(dirname "$0")/../.."
scripts/install.sh rpm
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# gzip: what every rpm unpacks. No `dist`: they are for no one distribution.
rpmbuild --quiet -bb packaging/daos.spec --build-in-place --define "built $1" --define "_topdir $work" \
    --define "_prefix /usr" --define "_lib lib64" --define "_sysconfdir /etc" --define "_sbindir /usr/sbin" --undefine dist \
    --define "_binary_payload w6.gzdio" --define "_build_id_links none" \
    --define "__os_install_post packaging/portable/strip.sh %{buildroot} --strip-debug"
mkdir -p "$packages"
rm -f "$packages"/daos-*.rpm
mv "$work"/RPMS/*/*.rpm "$packages"
ls "$packages"/daos-*.rpm
