# shellcheck shell=sh disable=SC2016
# The steps of `shoal swarm init`, `shoal node add` and `shoal swarm upgrade` on the remote host. They run as root, each in a subshell with `set -e`.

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
HOLD=$DATA/identity/upgrade-hold
# An explicit socket keeps the CLI from using root's context or a development cluster.
SHOAL_HOST=unix://$(setting socket "$(setting run-dir /run/shoal)/shoal.sock")
export SHOAL_HOST
unset SHOAL_CONTEXT

# Succeeds if the daemon runs a binary that has been replaced.
is_stale() {
  pid=$(systemctl show --property MainPID --value shoal.service 2>/dev/null) || return
  readlink "/proc/$pid/exe" | grep -q ' (deleted)$'
}

# Prints the facts that facts.rs parses, and changes nothing.
probe() {
  echo "platform=$(uname -sm)"
  if [ -d /run/systemd/system ]; then echo systemd=yes; fi
  if [ -e /etc/systemd/system/shoal.service ]; then echo local_unit=yes; fi
  if [ -e /usr/local/bin/shoal ]; then echo "local=$(/usr/local/bin/shoal --version)"; fi
  if [ -e /usr/bin/shoal ]; then
    echo "packaged=$(/usr/bin/shoal --version)"
    dpkg-query -W -f 'package=shoal ${Version}\n' shoal || rpm -q --queryformat 'rpm=yes\npackage=shoal %{VERSION}\n' shoal || true
  fi
  if is_stale; then echo stale=yes; fi
  if [ -e "$HOLD" ]; then echo "held_from=$(sed -n 2p "$HOLD")"; fi
  echo "advertise_addr=$(setting advertise-addr '')"
  shoal info --format 'state={{.Swarm.LocalNodeState}} node={{.Swarm.NodeID}}' 2>/dev/null | tr ' ' '\n'
  # A node whose daemon is stopped is still a member.
  grep -so '"node": *"[^"]*' "$DATA/identity/membership.json" | sed 's/.*"/node=/'
}

create_stage() { mkdir -p "$STAGE/usr/bin"; }

# The unpack steps extract the binary, and print the package's architecture and version.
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

unpack_tar() {
  mkdir -p "$STAGE/tar"
  tar -xzf "$STAGE/shoal.tar" -C "$STAGE/tar" --strip-components=1 --no-same-owner
  [ -f "$STAGE/tar/bin/shoal" ] || fail "it has no bin/shoal: use the tarball of deploy/package"
  ln -f "$STAGE/tar/bin/shoal" "$STAGE/usr/bin/shoal"
  version=$("$STAGE/usr/bin/shoal" --version) || fail "its binary does not run here: check the architecture and libseccomp"
  echo "$(uname -m) ${version#shoal }"
}

require_binary() {
  [ -f "$STAGE/usr/bin/shoal" ] || fail "it has no /usr/bin/shoal: use the package named shoal"
}

try_staged() {
  chmod 755 "$STAGE/usr/bin/shoal"
  "$STAGE/usr/bin/shoal" --version ||
    fail "install the missing library; if glibc is too old, use a release package with --package"
}

check_staged() { "$STAGE/usr/bin/shoal" system check --data-dir "$DATA" "$@"; }

check_installed() { shoal system check --data-dir "$DATA" "$@"; }

install_file() { # PATH_BELOW_ETC CONTENT
  mkdir -p "/etc/${1%/*}"
  printf %s "$2" >"/etc/$1"
}

# Installs the staged binary's man pages and shell completions.
install_documentation() {
  set -- "$STAGE/usr/bin/shoal" /usr/local/share
  mkdir -p "$2/bash-completion/completions" "$2/zsh/site-functions" "$2/fish/vendor_completions.d"
  rm -f "$2"/man/man1/shoal.1 "$2"/man/man1/shoal-*.1
  "$1" man "$2/man/man1"
  "$1" completion bash >"$2/bash-completion/completions/shoal"
  "$1" completion zsh >"$2/zsh/site-functions/_shoal"
  "$1" completion fish >"$2/fish/vendor_completions.d/shoal.fish"
}

install_binary() { # CONFIG
  [ -e /etc/shoal/config.toml ] || install_file shoal/config.toml "$1"
  install_documentation
  install -D -m 755 "$STAGE/usr/bin/shoal" /usr/local/bin/.shoal.new
  if [ ! -e /usr/local/bin/shoal ]; then
    if systemctl --quiet is-active systemd-networkd; then networkctl reload || true; fi
    if systemctl --quiet is-active NetworkManager; then nmcli general reload conf || true; fi
  fi
  systemctl daemon-reload
  # The binary is replaced last, so that the next run repeats an installation that was interrupted.
  sync /usr/local/bin/.shoal.new
  mv -f /usr/local/bin/.shoal.new /usr/local/bin/shoal
  start_daemon restart
}

# Runs apt-get, and waits for its locks, which a host that has just booted often holds. DPkg::Lock::Timeout covers only dpkg's.
apt_get() {
  deadline=$(($(date +%s) + 300))
  until apt-get -o DPkg::Lock::Timeout=300 "$@"; do
    case $(lslocks --raw --output PATH) in */apt/lists/lock* | */apt/archives/lock*) ;; *) return 1 ;; esac
    [ "$(date +%s)" -lt "$deadline" ] || return 1
    sleep 3
  done
}

# The client has compared the versions already, so the package managers may reinstall and downgrade.
install_deb() {
  export DEBIAN_FRONTEND=noninteractive
  set -- install -qy --reinstall --allow-downgrades --no-remove \
    -o DPkg::Use-Pty=0 -o DPkg::Options::=--force-confold "$STAGE/shoal.deb"
  # A new host may have no package lists yet.
  apt_get "$@" || { apt_get -q update && apt_get "$@"; }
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

install_tar() { "$STAGE/tar/deploy/install"; }

# Installs packages of the distribution.
install_packages() { # NAME...
  if has apt-get; then
    export DEBIAN_FRONTEND=noninteractive
    set -- install -qy --no-install-recommends --no-remove -o DPkg::Use-Pty=0 "$@"
    apt_get "$@" || { apt_get -q update && apt_get "$@"; }
  elif has dnf; then
    dnf install -y --setopt=install_weak_deps=False "$@"
  elif has zypper; then
    zypper --non-interactive install --no-recommends "$@"
  else
    fail "the host has no apt-get, dnf or zypper: install $* yourself"
  fi
}

# Installs those dependencies of the packages that are missing.
install_dependencies() {
  if has dnf && ! has apt-get; then seccomp=libseccomp iproute=iproute; else seccomp=libseccomp2 iproute=iproute2; fi
  set --
  has nft || set -- "$@" nftables
  has ip || set -- "$@" $iproute
  ldconfig -p | grep -q 'libseccomp\.so\.2 ' || set -- "$@" $seccomp
  has update-ca-certificates || has update-ca-trust || set -- "$@" ca-certificates
  has restic || set -- "$@" restic
  if [ $# = 0 ] || install_packages "$@"; then return; fi
  if has dnf; then echo "on RHEL and its derivatives, restic is in EPEL: enable that repository first"; fi
  return 1
}

# Any node may become a manager, and managers fetch the repositories that stacks follow.
install_git() {
  if has git && has ssh; then return; fi
  if has apt-get; then install_packages git openssh-client; else install_packages git openssh-clients; fi
}

install_drbd() {
  if has drbdsetup && has mkfs.ext4; then return; fi
  install_packages drbd-utils e2fsprogs
}

# The unit has Type=notify, so the socket accepts requests when this returns.
start_daemon() { # start|restart
  if is_stale; then set -- restart; fi
  systemctl enable shoal.service
  systemctl "$1" shoal.service || fail "the daemon did not start: see 'journalctl -u shoal' on the host"
}

# Prints the address from which the host connects to another one.
source_address() { ip route get "$1" | sed -n 's/.* src \([^ ]*\).*/\1/p'; }

# Like source_address, but prints nothing on a host with one address, which the daemon detects and follows when it changes.
chosen_address() { # -4|-6 ADDRESS
  [ "$(ip "$1" -o address show scope global | wc -l)" -lt 2 ] || source_address "$2"
}

join_cluster() { # TOKEN ARGUMENT...
  export SHOAL_JOIN_TOKEN="$1"
  shift
  shoal swarm join "$@"
}

back_up() { shoal swarm backup create; }

# Makes the next daemon advertise this feature level. An existing hold stays, because it names the version to return to.
hold_level() { # LEVEL INSTALLED_VERSION
  [ ! -e "$HOLD" ] || return 0
  printf '%s\n' "$@" >"$HOLD.new"
  sync "$HOLD.new"
  mv "$HOLD.new" "$HOLD"
  sync "${HOLD%/*}"
}

release_level() { rm -f "$HOLD" && sync "${HOLD%/*}"; }

unlock() { printf '%s\n' "$1" | shoal swarm unlock; }
