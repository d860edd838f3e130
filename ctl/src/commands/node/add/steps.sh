# shellcheck shell=sh disable=SC2016
# The steps of `shoal node add` on the remote host. They run as root, each in a subshell with `set -e`.

export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
umask 022

# Uploads go here, because /tmp is often mounted noexec.
STAGE=/usr/local/.shoal-node-add.$$
trap 'rm -rf "$STAGE"' EXIT
trap 'exit 1' HUP INT PIPE TERM

has() { command -v "$1" >/dev/null; }

fail() { echo "$1"; exit 1; }

setting() { # KEY DEFAULT
  value=$(sed -n "s/^ *$1 *= *[\"']\([^\"']*\).*/\1/p" /etc/shoal/config.toml 2>/dev/null)
  printf '%s\n' "${value:-$2}"
}

DATA=$(setting data-dir /var/lib/shoal)
# An explicit socket keeps the CLI from using root's context or a development cluster.
SHOAL_HOST=unix://$(setting socket "$(setting run-dir /run/shoal)/shoal.sock")
export SHOAL_HOST
unset SHOAL_CONTEXT

# Prints the facts that facts.rs parses, and changes nothing.
probe() {
  echo "platform=$(uname -sm)"
  if [ -d /run/systemd/system ]; then echo systemd=yes; fi
  if [ -e /etc/systemd/system/shoal.service ]; then echo local_unit=yes; fi
  if [ -e /usr/local/bin/shoal ]; then echo "local=$(/usr/local/bin/shoal --version)"; fi
  if [ -e /usr/bin/shoal ]; then
    echo "packaged=$(/usr/bin/shoal --version)"
    dpkg-query -W -f 'package=shoal ${Version}\n' shoal || rpm -q --queryformat 'package=shoal %{VERSION}\n' shoal || true
  fi
  shoal info --format 'state={{.Swarm.LocalNodeState}} node={{.Swarm.NodeID}}' 2>/dev/null | tr ' ' '\n'
  # A node whose daemon is stopped is still a member.
  grep -so '"node": *"[^"]*' "$DATA/identity/membership.json" | sed 's/.*"/node=/'
}

create_stage() { mkdir -p "$STAGE/usr/bin"; }

# The two unpack steps extract the binary, and print the package's architecture and version.
unpack_deb() {
  has apt-get || fail "the host has no apt-get: use the rpm package"
  dpkg-deb --extract "$STAGE/shoal.deb" "$STAGE"
  require_binary
  dpkg-deb --show --showformat '${Architecture} ${Version}\n' "$STAGE/shoal.deb"
}

unpack_rpm() {
  has dnf || has zypper || fail "the host has neither dnf nor zypper: use the deb package"
  cd "$STAGE" || exit
  if has cpio; then
    rpm2cpio shoal.rpm | cpio -id --quiet ./usr/bin/shoal
  else
    rpm2archive - <shoal.rpm | tar -xz
  fi
  require_binary
  rpm -qp --queryformat '%{ARCH} %{VERSION}\n' shoal.rpm
}

require_binary() {
  [ -f "$STAGE/usr/bin/shoal" ] || fail "it has no /usr/bin/shoal: use the package named shoal"
}

try_staged() {
  chmod 755 "$STAGE/usr/bin/shoal"
  "$STAGE/usr/bin/shoal" --version ||
    fail "install the missing library (libseccomp2 on Debian and Ubuntu, libseccomp elsewhere); if glibc is too old, use a release package with --package"
}

check_staged() { "$STAGE/usr/bin/shoal" system check --data-dir "$DATA" "$@"; }

check_installed() { shoal system check --data-dir "$DATA" "$@"; }

install_binary() { # UNIT CONTAINERS_UNIT CONFIG
  mkdir -p /etc/shoal /etc/systemd/system /usr/local/bin
  install -m 755 "$STAGE/usr/bin/shoal" /usr/local/bin/.shoal.new
  printf %s "$2" >/etc/systemd/system/shoal-containers.service
  printf %s "$1" >/etc/systemd/system/shoal.service
  [ -e /etc/shoal/config.toml ] || printf %s "$3" >/etc/shoal/config.toml
  systemctl daemon-reload
  # The binary is replaced last, so that the next run repeats an installation that was interrupted.
  sync /usr/local/bin/.shoal.new
  mv -f /usr/local/bin/.shoal.new /usr/local/bin/shoal
  start_daemon restart
}

# The client has compared the versions already, so the package managers may reinstall and downgrade.
install_deb() {
  export DEBIAN_FRONTEND=noninteractive
  set -- install -qy --reinstall --allow-downgrades --no-remove -o DPkg::Lock::Timeout=120 \
    -o DPkg::Use-Pty=0 -o DPkg::Options::=--force-confold "$STAGE/shoal.deb"
  # A new host may have no package lists yet.
  apt-get "$@" || { apt-get -q update && apt-get "$@"; }
}

install_rpm() {
  if rpm -q --quiet shoal; then
    rpm -U --replacepkgs --replacefiles --oldpackage "$STAGE/shoal.rpm"
  elif has dnf; then
    dnf install -y "$STAGE/shoal.rpm"
  else
    zypper --non-interactive install --allow-unsigned-rpm "$STAGE/shoal.rpm"
  fi
}

install_restic() {
  if has restic; then
    return
  elif has apt-get; then
    export DEBIAN_FRONTEND=noninteractive
    set -- install -qy --no-install-recommends --no-remove -o DPkg::Lock::Timeout=120 -o DPkg::Use-Pty=0 restic
    apt-get "$@" || { apt-get -q update && apt-get "$@"; }
  elif has dnf; then
    dnf install -y restic
  elif has zypper; then
    zypper --non-interactive install restic
  else
    fail "the host has no apt-get, dnf or zypper"
  fi
}

# The unit has Type=notify, so the socket accepts requests when this returns.
start_daemon() { # start|restart
  systemctl enable shoal.service
  systemctl "$1" shoal.service || fail "the daemon did not start: see 'journalctl -u shoal' on the host"
}

join_cluster() { # TOKEN ARGUMENT...
  export SHOAL_JOIN_TOKEN="$1"
  shift
  shoal swarm join "$@"
}
