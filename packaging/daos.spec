# RPM packages, divided as upstream's are. `make rpms` builds them for glibc 2.28. For the distribution that it runs on:
# rpmbuild -bb packaging/daos.spec --build-in-place, after `make build PROFILE=release`. `--define "built debug"` packs another build.
%{!?built: %global built release}
%global debug_package %{nil}
# Not systemd's macros: they expand to what only the distribution of the build host has.
%define disable_unit() [ $1 != 0 ] || systemctl --no-reload disable --now %1 >/dev/null 2>&1 || :
%define reload_units systemctl daemon-reload >/dev/null 2>&1 || :

# The names aren't upstream's, so that neither project's packages are upgrades of the other's. Each package meets what requires its
# counterpart, excludes upstream's, which have no epoch, and is the upgrade of that of release 0.3, which had upstream's name.
%define in_place_of() Provides: %1 = %{epoch}:%{version}-%{release}, %1%{?_isa} = %{epoch}:%{version}-%{release}\
Conflicts: %1 < 1:0\
Obsoletes: %1 = 1:0.3.0

# A package of 0.3 takes that upgrade for its removal, and runs `systemctl disable --now`. Triggers before and after it have systemd
# refuse the stop, and enable the unit again.
%define hold_unit() [ "$(systemctl is-enabled %1 2>/dev/null)" != enabled ] || touch /run/%1.enabled\
if [ -d /run/systemd/system ]; then\
    mkdir -p /run/systemd/system/%1.d\
    (echo '[Unit]'; echo RefuseManualStop=yes) >/run/systemd/system/%1.d/upgrade.conf\
fi\
%{reload_units}
%define release_unit() [ ! -e /run/%1.enabled ] || systemctl --quiet --no-reload enable %1\
rm -f /run/%1.enabled /run/systemd/system/%1.d/upgrade.conf\
%{reload_units}

# pydaos is pure Python. One copy serves every interpreter of these versions that a host has, and none is required.
%global pythons 3.9 3.10 3.11 3.12 3.13 3.14
%global __requires_exclude ^python

Name:           daos-rs
# What the packages provide sorts after every version of upstream.
Epoch:          1
Version:        0.4.0
Release:        1%{?dist}
Summary:        DAOS object storage: what servers and clients share
# Ours, then those of what is bundled: deny.toml has the list, and COPYING.* the texts.
License:        BSD-2-Clause-Patent AND Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND BSL-1.0 AND ISC AND MIT AND MPL-2.0 AND Unicode-3.0 AND Zlib
Recommends:     libfabric
Requires(post): systemd
%in_place_of daos

%description
DAOS is distributed object storage for high-performance computing and machine learning. This package has the libraries that its other
packages need, and the places of certificates and logs. It has a libfabric of its own for TCP; other fabrics take the system's.

%package server
Summary:        DAOS object storage: server
Requires:       %{name}%{?_isa} = %{epoch}:%{version}-%{release}
%in_place_of daos-server

%description server
The server of a storage host: management (daos_server), storage engines (daos_engine), and a debugger of their stores (ddb).

%package client
Summary:        DAOS object storage: client
Requires:       %{name}%{?_isa} = %{epoch}:%{version}-%{release}
Recommends:     fuse3
Recommends:     python3-numpy
Suggests:       python3-fsspec
%in_place_of daos-client

%description client
The libraries libdaos, libdfs, libduns and libds3 for programs, the agent that each client host needs (daos_agent), the command daos for users,
dfuse, which mounts containers, and pydaos for Python 3.9 and later.

%package s3
Summary:        DAOS object storage: S3 gateway
Requires:       %{name}-client%{?_isa} = %{epoch}:%{version}-%{release}
%in_place_of daos-s3

%description s3
The gateway daos_s3 serves the POSIX containers of a pool as S3 buckets, and their files as objects.

%package admin
Summary:        DAOS object storage: administration
Requires:       %{name}%{?_isa} = %{epoch}:%{version}-%{release}
%in_place_of daos-admin

%description admin
The command dmg manages a DAOS system from any host: storage, ranks, pools. The .proto files describe the same for programs.

%package devel
Summary:        DAOS object storage: development
Requires:       %{name}-client%{?_isa} = %{epoch}:%{version}-%{release}
Requires:       libuuid-devel
%in_place_of daos-devel

%description devel
Headers and pkg-config files for programs that use libdaos, libdfs, libduns and libds3.

%install
DESTDIR=%{buildroot} PREFIX=%{_prefix} LIBDIR=%{_lib} packaging/install.sh %{built}
packaging/pydaos.sh %{buildroot}%{_datadir}/daos/python
for version in %{pythons}; do
    mkdir -p %{buildroot}%{_prefix}/lib/python$version/site-packages
    echo %{_datadir}/daos/python >%{buildroot}%{_prefix}/lib/python$version/site-packages/pydaos.pth
done

%post
systemd-sysusers daos.conf
systemd-tmpfiles --create daos.conf || :

%post server
systemd-sysusers daos-server.conf
systemd-tmpfiles --create daos-server.conf || :
%{reload_units}

%preun server
%disable_unit daos_server.service

%postun server
%{reload_units}

%triggerun server -- daos-server = 1:0.3.0
%hold_unit daos_server.service

%triggerpostun server -- daos-server = 1:0.3.0
%release_unit daos_server.service

%post client
systemd-sysusers daos-client.conf
%{reload_units}

%preun client
%disable_unit daos_agent.service
rm -rf %{_datadir}/daos/python/pydaos/__pycache__ %{_datadir}/daos/python/pydaos/*/__pycache__

%postun client
%{reload_units}

%triggerun client -- daos-client = 1:0.3.0
%hold_unit daos_agent.service

%triggerpostun client -- daos-client = 1:0.3.0
%release_unit daos_agent.service

%post s3
systemd-sysusers daos-s3.conf
%{reload_units}

%preun s3
%disable_unit daos_s3.service

%postun s3
%{reload_units}

%triggerun s3 -- daos-s3 = 1:0.3.0
%hold_unit daos_s3.service

%triggerpostun s3 -- daos-s3 = 1:0.3.0
%release_unit daos_s3.service

%files
%license LICENSE
%dir %{_sysconfdir}/daos
%dir %{_sysconfdir}/daos/certs
%dir %{_datadir}/doc/daos
%license %{_datadir}/doc/daos/COPYING.*
%{_libdir}/libdaos_common.so
%{_libdir}/libdaos_fabric.so
%{_libdir}/libcart.so.*
%{_libdir}/libgurt.so.*
%dir %{_libdir}/daos
%{_libdir}/daos/VERSION
%{_prefix}/lib/sysusers.d/daos.conf
%{_prefix}/lib/tmpfiles.d/daos.conf

%files server
%config(noreplace) %{_sysconfdir}/daos/daos_server.yml
%config(noreplace) %{_sysconfdir}/logrotate.d/daos-server
%{_bindir}/daos_engine
%{_bindir}/daos_metrics
%{_bindir}/daos_server
%{_bindir}/ddb
%{_prefix}/lib/systemd/system/daos_server.service
%{_prefix}/lib/sysusers.d/daos-server.conf
%{_prefix}/lib/tmpfiles.d/daos-server.conf
%{_datadir}/bash-completion/completions/daos_server
%{_datadir}/bash-completion/completions/ddb
%{_datadir}/fish/vendor_completions.d/daos_server.fish
%{_datadir}/fish/vendor_completions.d/ddb.fish
%{_datadir}/zsh/vendor-completions/_daos_server
%{_datadir}/zsh/vendor-completions/_ddb
%{_mandir}/man8/daos_server.8*
%{_mandir}/man8/ddb.8*

%files client
%config(noreplace) %{_sysconfdir}/daos/daos_agent.yml
%config(noreplace) %{_sysconfdir}/logrotate.d/daos-client
%{_bindir}/daos
%{_bindir}/daos_agent
%{_bindir}/daos_csi
%{_bindir}/daos_perf
%{_bindir}/dfuse
%{_sbindir}/mount.daos
%{_bindir}/self_test
%{_libdir}/libdaos.so.*
%{_libdir}/libdfs.so
%{_libdir}/libds3.so
%{_libdir}/libduns.so
%{_libdir}/libioil.so
%{_libdir}/libpil4dfs.so
%{_bindir}/daos_hdf5
%{_libdir}/daos/hdf5/
%{_libdir}/daos/API_VERSION
%dir %{_datadir}/daos
%{_datadir}/daos/python/
%{_prefix}/lib/python3.*/
%{_prefix}/lib/systemd/system/daos_agent.service
%{_prefix}/lib/sysusers.d/daos-client.conf
%{_datadir}/bash-completion/completions/daos
%{_datadir}/bash-completion/completions/daos_agent
%{_datadir}/bash-completion/completions/dfuse
%{_datadir}/fish/vendor_completions.d/daos.fish
%{_datadir}/fish/vendor_completions.d/daos_agent.fish
%{_datadir}/fish/vendor_completions.d/dfuse.fish
%{_datadir}/zsh/vendor-completions/_daos
%{_datadir}/zsh/vendor-completions/_daos_agent
%{_datadir}/zsh/vendor-completions/_dfuse
%{_mandir}/man8/daos.8*
%{_mandir}/man8/daos_agent.8*
%{_mandir}/man8/dfuse.8*

%files s3
%config(noreplace) %{_sysconfdir}/daos/daos_s3.yml
%{_bindir}/daos_s3
%{_prefix}/lib/systemd/system/daos_s3.service
%{_prefix}/lib/sysusers.d/daos-s3.conf
%{_datadir}/bash-completion/completions/daos_s3
%{_datadir}/fish/vendor_completions.d/daos_s3.fish
%{_datadir}/zsh/vendor-completions/_daos_s3
%{_mandir}/man8/daos_s3.8*

%files admin
%config(noreplace) %{_sysconfdir}/daos/daos_control.yml
%{_bindir}/dmg
%dir %{_datadir}/daos
%{_datadir}/daos/alerts.yml
%{_datadir}/daos/grafana.json
%{_datadir}/daos/csi.yaml
%{_datadir}/daos/kubernetes.yaml
%{_datadir}/daos/proto/
%{_datadir}/bash-completion/completions/dmg
%{_datadir}/fish/vendor_completions.d/dmg.fish
%{_datadir}/zsh/vendor-completions/_dmg
%{_mandir}/man8/dmg.8*

%files devel
%{_includedir}/*
%{_libdir}/libdaos.so
%{_libdir}/libcart.so
%{_libdir}/libgurt.so
%{_libdir}/pkgconfig/*.pc
