# shellcheck shell=bash
# What the scripts of this folder share: how they speak, and how they find what they need.
# Sourced after `set -euo pipefail`.

REPO=$(dirname "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")")
export DEBIAN_FRONTEND=noninteractive
umask 022

# Packages to build with, and those that a node needs besides.
BUILD_PACKAGES=(gcc make libc6-dev libseccomp-dev)
NODE_PACKAGES=(libseccomp2 nftables iproute2 ca-certificates restic)

say() { printf '\n==> %s\n' "$*" >&2; }
warn() { printf '%s: %s\n' "$(basename "$0")" "$*" >&2; }
die() { warn "$@"; exit 1; }

need_root() { [ "$(id -u)" = 0 ] || die "$1: run this as root"; }

need_debian() {
  local name=this
  if [ -r /etc/os-release ]; then name=$(. /etc/os-release && echo "${PRETTY_NAME:-$ID}"); fi
  command -v apt-get dpkg-query >/dev/null ||
    die "this script installs Debian's packages, and $name has no apt-get: use Debian 12 or newer"
  grep -Eqs '^(ID|ID_LIKE)=.*debian' /etc/os-release || warn "made for Debian 12; on $name it may not find every package"
}

# missing_packages NAME...: those that are not installed.
missing_packages() {
  local package
  for package; do
    dpkg-query -W -f '${db:Status-Status}\n' "$package" 2>/dev/null | grep -qx installed || echo "$package"
  done
}

# install_packages NAME...: installs those that are missing, and asks for new lists only if they are needed.
install_packages() {
  local missing log
  mapfile -t missing < <(missing_packages "$@")
  [ ${#missing[@]} -gt 0 ] || return 0
  need_root "can't install ${missing[*]}"
  say "installing ${missing[*]}"
  log=$(mktemp)
  if ! apt_get install -y --no-install-recommends "${missing[@]}" >"$log" 2>&1; then
    # No lists yet, or so old that they name files that are gone.
    { apt_get update && apt_get install -y --no-install-recommends "${missing[@]}"; } >"$log" 2>&1 || {
      cat "$log" >&2
      rm -f "$log"
      die "can't install ${missing[*]}: see apt-get's words above"
    }
  fi
  rm -f "$log"
}

# Runs apt-get, and waits for its locks, which a host that has just booted often holds. DPkg::Lock::Timeout covers only dpkg's.
apt_get() {
  local deadline=$(($(date +%s) + 300))
  until apt-get -qq -o DPkg::Lock::Timeout=300 "$@" </dev/null; do
    case $(lslocks --raw --output PATH) in */apt/lists/lock* | */apt/archives/lock*) ;; *) return 1 ;; esac
    [ "$(date +%s)" -lt "$deadline" ] || return 1
    sleep 3
  done
}

# need_rust: finds a cargo that is new enough, also where rustup puts it, or says how to get one.
need_rust() {
  local wanted found how
  PATH=$PATH:${CARGO_HOME:-${HOME:-/root}/.cargo}/bin
  wanted=$(sed -n 's/^rust-version *= *"\(.*\)"/\1/p' "$REPO/Cargo.toml")
  how="Install it with rustup, then run this again:

    apt-get install -y curl ca-certificates
    curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain stable

If Rust is installed for another user, hand on where it is: sudo env PATH=\"\$PATH\" $0"
  command -v cargo >/dev/null || die "Rust $wanted or newer is needed, and there is no cargo. $how"
  found=$(cargo --version 2>/dev/null | cut -d' ' -f2) || true
  [ -n "$found" ] || die "Rust $wanted or newer is needed, and cargo does not work ('cargo --version' fails). $how"
  printf '%s\n%s\n' "$wanted" "${found%%-*}" | sort -V -C ||
    die "Rust $wanted or newer is needed, and cargo is $found. Run 'rustup update stable' if it came from rustup. $how"
}

# Where cargo puts what it builds.
target_dir() {
  (cd "$REPO" && cargo metadata --format-version 1 --no-deps --offline --locked) |
    sed -n 's/.*"target_directory":"\([^"]*\)".*/\1/p'
}

has() { command -v "$1" >/dev/null; }

# Unpacks Debian's dockerd, which the differential tests start in namespaces of their own.
fetch_dockerd() {
  local dir package
  # The last package has the OpenAPI description. runc and iptables must be installed.
  fetch() { apt_get download docker.io containerd tini libdevmapper1.02.1 golang-github-docker-docker-dev; }
  dir=$(target_dir)/dockerd
  [ ! -e "$dir/complete" ] || return 0
  rm -rf "$dir"
  mkdir -p "$dir"
  cd "$dir"
  fetch || { apt_get update && fetch; }
  for package in *.deb; do dpkg -x "$package" .; done
  rm ./*.deb
  touch complete
}

# Installs micromamba if this release of Debian has it, and returns whether it is available.
install_micromamba() {
  if ! has micromamba && apt-cache show micromamba 2>/dev/null | grep '^Package:' >/dev/null; then install_packages micromamba; fi
  has micromamba
}

# conda_install DIRECTORY PACKAGE...: replaces the directory with packages from conda-forge, and marks it with the file `complete`.
conda_install() {
  rm -rf "$1" &&
    micromamba create --yes --quiet --prefix "$1" --override-channels --channel conda-forge "${@:2}" &&
    touch "$1/complete"
}

# need_rust_target TARGET: lets cargo compile for a target. If the toolchain lacks the target's standard library, compiles it once from
# conda-forge's sources. Unlike -Zbuild-std, this keeps it optimized in every profile, and unstable features out of other crates.
need_rust_target() {
  local version dir library variable=CARGO_TARGET_${1//-/_}_RUSTFLAGS
  [ ! -d "$(rustc --print target-libdir --target "$1")" ] || return 0
  version=$(rustc --version | cut -d' ' -f2)
  dir=$(target_dir)/rust-std-$version/$1
  library=$dir/source/lib/rustlib/src/rust/library
  if [ ! -e "$dir/complete" ]; then
    { install_micromamba && conda_install "$dir/source" "rust-src=$version"; } >&2 ||
      die "Rust has no standard library for $1: run 'rustup target add $1'"
    # The shared library would need the target's linker.
    sed -i '/^crate-type/d' "$library/std/Cargo.toml"
    RUSTC_BOOTSTRAP=1 RUSTFLAGS='-Zforce-unstable-if-unmarked -Cembed-bitcode=yes --cap-lints allow' \
      cargo build --release --locked --manifest-path "$library/sysroot/Cargo.toml" --features backtrace,panic-unwind \
      --target "$1" --target-dir "$dir/source/target"
    install -D -m 644 -t "$dir/lib/rustlib/$1/lib" "$dir/source/target/$1"/release/build/*/*/out/*.{rlib,rmeta}
    rm -r "$dir/source"
    touch "$dir/complete"
  fi
  export "${variable^^}=--sysroot=$dir"
}

# Installs a current Docker client, buildx and Compose from conda-forge; Debian 12 has no buildx. Without micromamba, which only some
# releases of Debian have, their tests report a missing tool.
fetch_docker_build_clients() {
  local dir
  dir=$(target_dir)/docker-build-clients
  [ ! -e "$dir/complete" ] || return 0
  if install_micromamba; then
    conda_install "$dir" docker-cli=29.5.2 docker-buildx=0.34.1 docker-compose=5.5.1
  else
    warn "cannot fetch buildx and Compose: install micromamba"
  fi
}

# glibc_needed BINARY: prints the oldest version of glibc that can run it.
glibc_needed() {
  readelf --version-info "$1" | sed -n 's/GLIBC_ABI_DT_RELR/GLIBC_2.36/; s/.*Name: GLIBC_\([0-9.]*\) .*/\1/p' | sort -V | tail -n1
}

# copy_into_layer DIRECTORY PROGRAM: copies a program of this machine and its libraries into an image layer.
copy_into_layer() {
  local path library
  path=$(command -v "$2" || echo "/usr/sbin/$2")
  cp "$path" "$1/bin/"
  ldd "$path" | grep -o '/[^ ]*' | while read -r library; do
    mkdir -p "$1$(dirname "$library")"
    cp -Ln "$library" "$1$library"
  done
}

# Puts Debian 13's dockerd and its client on the PATH for the benchmarks, without installing their service. Its runc needs a newer
# glibc than Debian 12 has, so the host's is used.
use_dockerd() {
  local dir
  need_rust
  install_packages iproute2 iptables mmdebstrap runc util-linux
  dir=$(target_dir)/dockerd-trixie
  if [ ! -e "$dir/complete" ]; then
    rm -rf "$dir"
    mkdir -p "$dir"/{bin,sbin}
    unshare --mount mmdebstrap --quiet --variant=extract --include=docker.io,docker-cli,docker-buildx trixie "$dir/root"
    cp -L "$dir"/root/usr/bin/{docker,docker-init,containerd,containerd-shim-runc-v2} "$dir/bin"
    cp -L "$dir"/root/usr/sbin/{dockerd,docker-proxy} "$dir/sbin"
    cp -RL "$dir/root/usr/libexec/docker/cli-plugins" "$dir"
    rm -rf "$dir/root"
    touch "$dir/complete"
  fi
  PATH=$dir/sbin:$dir/bin:$PATH:/usr/sbin
}

# Puts Kubernetes, Nomad and their container engines on the PATH for the benchmarks, without installing a service.
use_orchestrators() {
  local dir
  use_dockerd
  dir=$(target_dir)/orchestrators
  if [ ! -e "$dir/complete" ]; then
    install_micromamba || die "cannot fetch Kubernetes and Nomad: install micromamba"
    rm -rf "$dir"
    conda_install "$dir/conda" kubernetes-{server,node,client}=1.34.3 cni-plugins=1.3.0 nomad=1.11.3
    # conda-forge's etcd is older than Kubernetes supports.
    unshare --mount mmdebstrap --quiet --variant=extract --include=etcd-server,containerd trixie "$dir/root"
    cp -L "$dir"/root/usr/bin/{etcd,ctr} "$dir/conda/bin"
    rm -rf "$dir/root"
    touch "$dir/complete"
  fi
  PATH=$dir/conda/bin:$PATH
}
