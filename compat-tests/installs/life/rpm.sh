# shellcheck shell=bash
# Sourced by steps.sh: rpm and dnf, as Debian has them. A package that provides what ours require stands for the distribution.

dnf() { command dnf --assumeyes --releasever=9 --nogpgcheck --best "$@" && ldconfig; }

build() { # build SET ARGUMENT...
    rpmbuild --quiet -bb --define "_rpmdir /packages/$1" --define "_rpmfilename %%{NAME}.rpm" --define "_lib lib64" \
        --define "_binary_payload w0.ufdio" --define "_build_id_links none" --define "__os_install_post :" "${@:2}"
}

make_packages() {
    local set
    mkdir -p /etc/rpm /packages/{old,new,2.6.4,2.9.100,3.0.0,distribution}
    echo "%_dbpath /var/lib/rpm" >/etc/rpm/macros
    # Where Enterprise Linux has libraries and Python's packages.
    echo /usr/lib64 >/etc/ld.so.conf.d/lib64.conf
    echo 'import site, sys; site.addsitedir("/usr/lib/python3.%d/site-packages" % sys.version_info.minor)' >/usr/lib/python3/dist-packages/el.pth
    for set in old new; do
        (cd /life/$set && build $set --build-in-place --define "built debug" packaging/daos.spec)
    done
    upstream_files /root/stand-in
    for set in 2.6.4 2.9.100 3.0.0; do
        build $set --define "upstream_version $set" /life/upstream.spec
    done
    {
        printf '%s\n' "Name: distribution" "Version: 9" "Release: 1" "Summary: -" "License: -"
        rpm -qp --requires /packages/{old,new}/*.rpm | grep -vE 'daos|dfs|duns|gurt|^rpmlib' | sort -u | sed 's/^/Provides: /'
        printf '%s\n' %description %files
    } >/root/distribution.spec
    build distribution /root/distribution.spec
    for set in new 3.0.0; do
        createrepo_c --quiet /packages/$set
    done
    install_set distribution
}

installed() { rpm -qa 'daos*' | sort; }
contents() { rpm -qp "/packages/$1"/*.rpm | sort; }
install_set() { dnf install "/packages/$1"/*.rpm "${@:2}"; }
reinstall() { dnf reinstall /packages/new/*.rpm; }
remove() { dnf remove daos-rs; }
purge() { rm -f /etc/daos/*.rpm{save,new}; }
upgrade_from() { dnf --repofrompath "set-$1,/packages/$1" upgrade; }
replace_upstream() { install_set new --allowerasing; }

try_to_replace_upstream() {
    upgrade_from new
    if install_set new >/root/said 2>&1; then fail "dnf has installed ours"; fi
    grep 'conflicts with daos' /root/said
    if rpm --upgrade /packages/new/*.rpm >/root/said 2>&1; then fail "rpm has installed ours"; fi
    grep 'conflicts with daos' /root/said
}
