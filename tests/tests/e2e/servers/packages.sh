# shellcheck shell=bash
# Usage: REPOSITORY BINARY VERSION OUTPUT. Writes a deb and a tarball with the scripts and units of deploy/package, which takes
# minutes to compress an unoptimized binary.
set -euo pipefail
cd "$1"
arch=$(dpkg --print-architecture) version=$3 output=$4
deb=$output/deb tar=$output/shoal-$version-linux-$arch
mkdir -p "$deb"/{DEBIAN,usr/bin} "$tar/bin"

install -m 755 "$2" "$deb/usr/bin/shoal"
if [ "$(head -c2 "$2")" != '#!' ]; then strip "$deb/usr/bin/shoal"; fi
install -D -m 644 -t "$deb/usr/lib/systemd/system" deploy/systemd/*.service
printf '%s\n' 'Package: shoal' "Version: $version" "Architecture: $arch" 'Maintainer: test' 'Description: test' >"$deb/DEBIAN/control"
for script in postinst prerm; do
  sed -e '/^\. \.\/node-state\.sh$/{r deploy/packaging/node-state.sh' -e 'd}' "deploy/packaging/deb/$script" |
    install -m 755 /dev/stdin "$deb/DEBIAN/$script"
done
dpkg-deb --root-owner-group -Znone --build "$deb" "$output" >/dev/null

ln "$deb/usr/bin/shoal" "$tar/bin"
cp -r --parents deploy/{install,common.sh,config.toml,systemd,system,packaging/node-state.sh} "$tar"
tar -C "$output" -c "${tar##*/}" | gzip -1 >"$tar.tar.gz"

rm -r "$deb" "$tar"
cd "$output"
sha256sum shoal* >SHA256SUMS
