#!/usr/bin/env bash
# life.sh STAGE [deb|rpm|source...]: installations through their life, each on a fresh Debian that boots systemd in namespaces of its own,
# without a network. life/steps.sh has the steps. The packages are made in there, of STAGE's programs. Needs root.
#   SUITE      the release of Debian: bookworm or trixie, not older than the host of the build
#   OLD_STAGE  a build of release 0.3. Without it, the packages of 0.3 have that release's scripts and STAGE's programs
. "$(dirname "$0")/../../scripts/strict.sh"
stage=$(realpath "$1")
old_stage=$(realpath "${OLD_STAGE:-$1}")
shift
[ $# -gt 0 ] || set -- deb rpm source
cd "$(dirname "$0")/../.."
[ "$(id -u)" = 0 ] || exec scripts/cannot-run.sh "the packages' life" "it needs root"
# shellcheck source=/dev/null
. compat-tests/installs/tree.sh
suite=${SUITE:-trixie}
release=fcad4078bbc98a8a80d9ce906bd3ebd13daba524
git cat-file -e "$release^{commit}" || fail "this clone lacks release 0.3: git fetch --unshallow"
scripts/install.sh mmdebstrap debian-archive-keyring systemd-container
umask 022
work=$(mktemp -d /var/tmp/daos-life.XXXXXX)
trap 'rm -rf --one-file-system "$work"' EXIT
root=$work/root

needed=systemd-sysv,procps,debhelper,gcc,rpm,dnf,createrepo-c,fuse3,libisal2,libpmem1,uuid-dev,python3-numpy,python3-fsspec,python3-pip,python3-setuptools,python3-wheel
image=target/life/$suite-$(sha256sum <<<"$needed" | cut -c1-8).tar
if [ ! -f "$image" ]; then
    mkdir -p target/life
    mmdebstrap --quiet --variant=apt --include="$needed" --format=tar "$suite" "$image.part" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"}
    mv "$image.part" "$image"
fi

packaging/licences.sh "$work/licences"
cp -r compat-tests/installs/life "$work"
copy_packaging "$work/life/new"
add_build "$work/life/new" "$stage" "$work/licences"
git archive --prefix=old/ "$release" "${packaging_paths[@]:?}" | tar -x -C "$work/life"
add_build "$work/life/old" "$old_stage" "$work/licences"

boot() { # boot FORMAT STEP...: powers off after the steps
    cat >"$root/etc/systemd/system/life.service" <<END
[Unit]
After=multi-user.target
SuccessAction=exit
FailureAction=exit
[Service]
Type=oneshot
ExecStart=/life/steps.sh $*
StandardOutput=truncate:/life.log
StandardError=inherit
END
    ln -sf ../life.service "$root/etc/systemd/system/multi-user.target.wants"
    echo "== $*"
    if ! SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 timeout 1800 systemd-nspawn --quiet --directory="$root" --register=no --keep-unit \
        --private-network --bind=/dev/fuse --bind="$work/life:/life" --boot >"$work/boot.log" </dev/null ||
        ! grep -qxF "passed: $*" "$root/life.log"; then
        tail -n 10 "$work/boot.log" "$root"/var/log/daos/* >&2 || true
        tail -n 70 "$root/life.log" >&2
        fail "failed on $suite: $*"
    fi
}

for format; do
    mkdir "$root"
    tar -xf "$image" -C "$root" --numeric-owner
    echo 127.0.0.1 localhost >"$root/etc/hosts"
    case $format in
    deb)
        boot deb make_packages upgrade_without_epoch beside_upstream upgrade_under_load
        boot deb after_reboot removal
        ;;
    rpm)
        boot rpm make_packages beside_upstream upgrade_under_load
        boot rpm after_reboot removal
        ;;
    source)
        boot source install_from_source
        boot source after_reboot
        ;;
    *) fail "$format is not deb, rpm or source" ;;
    esac
    rm -rf --one-file-system "$root"
done
echo "life on $suite: $# passed, 0 failed"
