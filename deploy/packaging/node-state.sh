# shellcheck shell=sh
# Functions for deploy/install and the packages' scripts. They work without a running daemon.

setting() { # KEY DEFAULT
  sed -n "s/^ *$1 *= *[\"']\([^\"']*\).*/\1/p" /etc/shoal/config.toml 2>/dev/null | grep . || echo "$2"
}

data_dir() { setting data-dir /var/lib/shoal; }

# True also if the membership file is lost, but not during an incomplete join or leave.
is_in_cluster() (
  cd "$(data_dir)" 2>/dev/null || return 1
  [ ! -e identity/membership.json ] || return 0
  [ ! -e identity/unsettled ] || return 1
  if [ -e identity/node.pem ] || [ -e manager ]; then return 0; fi
  # With an engine ID, the task store is that of the standalone containers.
  [ -e ledger.sealed ] && [ ! -e engine-id ]
)

check_removable() {
  if is_in_cluster; then
    echo "cannot remove Shoal: this host is in a cluster; run 'shoal swarm leave' (on a manager, 'shoal node demote' first)" >&2
    return 1
  fi
  if [ -n "$(ls "$(data_dir)/containers" 2>/dev/null)" ]; then
    echo "cannot remove Shoal: this host has containers; remove those of 'shoal ps -a' with 'shoal rm -f', and disable all plugins" >&2
    return 1
  fi
}

# The replicator outlives a daemon that ran without systemd. Versions before 0.4 have none.
stop_replicator() { # BINARY
  "$1" replicator stop "$(setting run-dir /run/shoal)" 2>/dev/null || true
}

warn_of_unpackaged_files() {
  for file in /usr/local/bin/shoal /etc/systemd/system/shoal.service /etc/systemd/system/shoal-containers.service; do
    if [ -f "$file" ]; then
      echo "warning: $file overrides the package: remove it, then run 'systemctl reenable shoal && systemctl restart shoal'" >&2
    fi
  done
}

# Makes the running services read the files of deploy/system. udev notices them by itself.
reload_network_managers() {
  if systemctl --quiet is-active systemd-networkd; then networkctl reload || true; fi
  if systemctl --quiet is-active NetworkManager; then nmcli general reload conf || true; fi
}
