# Stand-ins with the names and numbers of upstream's packages.
Name:    daos
Version: %{upstream_version}
Release: 1
Summary: stand-in
License: BSD-2-Clause-Patent

%description

%package server
Summary:  stand-in
Requires: daos = %{version}-%{release}

%description server

%install
cp -a /root/stand-in/. %{buildroot}

%preun server
systemctl disable --now daos_server

%files

%files server
%config(noreplace) /etc/daos/daos_server.yml
/usr/bin/daos_server
/usr/lib/systemd/system/daos_server.service
