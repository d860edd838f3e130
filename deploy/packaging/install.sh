#!/bin/sh
# Installs or upgrades Shoal from a directory or a base URL that has its packages and SHA256SUMS.
# With --download, it saves the verified package as FILE and installs nothing.
set -eu
export DEBIAN_FRONTEND=noninteractive

die() { echo "install.sh: $*" >&2; exit 1; }
has() { command -v "$1" >/dev/null; }

usage() {
  echo "usage: install.sh [--format deb|rpm|tar] [--download FILE] DIRECTORY|URL" >&2
  exit 2
}

fetch() { # NAME
  case $source in
    http://* | https://*)
      if has curl; then curl -fsSL --retry 3 -o "$work/$1" "$source/$1"; else wget -qO "$work/$1" "$source/$1"; fi ;;
    *) cp -- "$source/$1" "$work/$1" ;;
  esac || die "cannot fetch $source/$1: pass the directory or URL that has the packages and SHA256SUMS"
}

# Prints the regular expression for the name of this host's package.
file_pattern() {
  machine=$(uname -m)
  case "$(uname -s) $machine" in
    'Linux x86_64') arch=amd64 ;;
    'Linux aarch64') arch=arm64 ;;
    *) die "there is no package for $(uname -sm): a node needs Linux on x86_64 or aarch64" ;;
  esac
  version='[0-9][0-9a-z.]*'
  case $format in
    deb) echo "shoal_${version}_${arch}[.]deb" ;;
    rpm) echo "shoal-$version-1[.]${machine}[.]rpm" ;;
    tar) echo "shoal-$version-linux-${arch}[.]tar[.]gz" ;;
    *) usage ;;
  esac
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

install_deb() {
  # The lists of a new server are missing or stale. The dependencies may be installed already, so this may fail.
  apt_get -qq update || true
  apt_get install -y -o Dpkg::Options::=--force-confold "$1"
}

install_rpm() {
  has dnf || { zypper --non-interactive install --allow-unsigned-rpm "$1"; return; }
  dnf install -y "$1" || { echo "install.sh: if restic is missing: RHEL and its derivatives have it in EPEL; enable that repository first" >&2; return 1; }
}

# The Debian package only suggests drbd-utils, because Debian's recommends a mail server.
install_drbd() {
  if has drbdsetup && has mkfs.ext4; then return; fi
  if has apt-get; then
    apt_get install -y --no-install-recommends drbd-utils e2fsprogs
  elif has dnf; then
    dnf install -y --setopt=install_weak_deps=False drbd-utils e2fsprogs
  else
    zypper --non-interactive install --no-recommends drbd-utils e2fsprogs
  fi
}

main() {
  if has apt-get; then format=deb; elif has dnf || has zypper; then format=rpm; else format=tar; fi
  download=
  while [ $# -ge 3 ] && [ -n "$2" ]; do
    case $1 in
      --format) format=$2 ;;
      --download) download=$2 ;;
      *) usage ;;
    esac
    shift 2
  done
  case "$# ${1:-}" in '1 '[!-]*) source=${1%/} ;; *) usage ;; esac
  pattern=$(file_pattern)
  [ -n "$download" ] || [ "$(id -u)" = 0 ] || die "cannot install packages: run this as root"
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  # apt reads the file as an unprivileged user.
  chmod 755 "$work"

  fetch SHA256SUMS
  line=$(tr -d '\r' <"$work/SHA256SUMS" | grep -Ex "[0-9a-f]{64} [ *]$pattern" | sort -V -k2 | tail -n1)
  [ -n "$line" ] || die "$source/SHA256SUMS lists no $format package for $(uname -m): build one with deploy/package"
  file=${line##*[ *]}
  fetch "$file"
  (cd "$work" && echo "$line" | sha256sum -c >/dev/null 2>&1) ||
    die "$file does not match its digest in SHA256SUMS: copy or download both again"
  if [ -n "$download" ]; then cp -- "$work/$file" "$download"; return; fi

  cd "$work"
  case $format in
    deb) install_deb "./$file" ;;
    rpm) install_rpm "./$file" ;;
    tar) tar -xzf "$file" --strip-components=1 && deploy/install; return ;;
  esac
  install_drbd || echo "install.sh: cannot install drbd-utils and e2fsprogs: install them to replicate volumes" >&2
  echo "Installed $(/usr/bin/shoal --version). Next: 'shoal system check', then 'shoal swarm init' for a new cluster."
}

# On the last line, so that a truncated download runs nothing.
main "$@" </dev/null
