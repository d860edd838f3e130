# deploy/package defines shoal_version, glibc and staging, a directory with the finished files of both packages.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none

Name: shoal
Version: %{shoal_version}
Release: 1
Summary: Container orchestrator in the style of Docker Swarm
License: Apache-2.0
AutoReqProv: no
Requires: glibc >= %{glibc}, libgcc_s.so.1()(64bit), libseccomp.so.2()(64bit), nftables, iproute, ca-certificates, restic
Recommends: drbd-utils, e2fsprogs, git-core, git-lfs, openssh-clients

%description
Shoal builds images, runs containers and schedules services across a cluster,
with overlay networks, service discovery and automatic HTTPS. It has Docker's
commands and API, and needs no Docker Engine, containerd or image registry.

%package docker
Summary: The docker and dockerd commands provided by Shoal
Requires: shoal
Conflicts: docker, docker-cli, docker-ce, docker-ce-cli, moby-engine, podman-docker

%description docker
Links named docker and dockerd, for scripts and tools that call Docker's
binaries by name.

%install
cp -a %{staging}/shoal/. %{staging}/shoal-docker/. %{buildroot}

%post
. ./node-state.sh
warn_of_unpackaged_files
if [ "$1" = 1 ]; then
  systemctl --quiet enable shoal.service
  action=restart
else
  action=try-restart
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  [ "$1" != 1 ] || reload_network_managers
  systemctl "$action" shoal.service || echo "warning: the daemon did not start: see 'journalctl -u shoal'" >&2
fi

%preun
. ./node-state.sh
[ "$1" = 0 ] || exit 0
check_removable || exit 1
systemctl --quiet disable shoal.service
if [ -d /run/systemd/system ]; then systemctl stop shoal.service shoal-containers.service; fi
stop_replicator /usr/bin/shoal

%postun
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi

%files -f %{staging}/shoal.files
%dir /etc/shoal
%dir /usr/share/doc/shoal
%config(noreplace) /etc/shoal/config.toml
%config(noreplace) /etc/needrestart/conf.d/shoal.conf

%files docker
/usr/bin/docker
/usr/bin/dockerd
