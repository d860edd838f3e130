# shellcheck shell=sh
# The handbook's surroundings, on the machines of a test site. `serve` starts the stand-ins for Docker Hub, an ACME CA and a Git host.
# `join` makes a machine resolve and trust them, and installs the commands that the pages' hidden steps use.
set -eu
cd "$SHARED"
INTERNET=10.0.200.10

serve() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=root -keyout root.key -out root.pem
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=leaf -keyout leaf.key -out leaf.pem \
    -CA root.pem -CAkey root.key -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:registry-1.docker.io,DNS:acme.example.com

  echo "{version: 0.1, storage: {filesystem: {rootdirectory: $PWD/registry}},
         http: {addr: ':443', tls: {certificate: leaf.pem, key: leaf.key}}}" >registry.yaml
  docker-registry serve registry.yaml >registry.log 2>&1 &
  echo '{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000", "certificate": "leaf.pem",
         "privateKey": "leaf.key", "httpPort": 80, "tlsPort": 443, "certificateValidityPeriod": 7776000}}' >pebble.json
  PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 pebble -config pebble.json >pebble.log 2>&1 &
  # Every name that is not in the hosts file leads here.
  pebble-challtestsrv -dns01 "$INTERNET:53" -defaultIPv4 "$INTERNET" -defaultIPv6 '' -http01 '' -https01 '' -tlsalpn01 '' >dns.log 2>&1 &
  curl -fksS --retry 30 --retry-all-errors --retry-delay 1 https://127.0.0.1:15000/roots/0 https://127.0.0.1/ >pebble.pem
  for archive in *@*.tar; do
    cp "$archive" image.tar
    skopeo --insecure-policy copy -q --dest-tls-verify=false oci-archive:image.tar \
      "docker://127.0.0.1:443/library/$(basename "$archive" .tar | tr @ :)"
  done

  echo 'git:*:4400:4400::/var/git:/bin/sh' >>/etc/passwd
  echo 'git:*:::::::' >>/etc/shadow
  git init -q --bare -b main /var/git/shop.git
  chown -R git /var/git

  echo '127.0.0.1 localhost' >hosts
  for number in 1 2 3 4; do echo "10.0.$number.10 server$number.example.com"; done >>hosts
  echo '10.0.1.10 shop.example.com' >>hosts
}

join() {
  mount --bind hosts /etc/hosts
  echo 'multi on' >/etc/host.conf
  echo "nameserver $INTERNET" >/etc/resolv.conf
  cat root.pem pebble.pem >>/etc/ssl/certs/ca-certificates.crt
  git config --global user.name Ada
  git config --global user.email ada@example.com

  # dns NAME SERVER_NUMBER...
  install /dev/stdin /usr/local/bin/dns <<'SCRIPT'
#!/bin/sh
name=$1
shift
others=$(grep -v " $name$" /etc/hosts)
{ echo "$others"; for number; do echo "10.0.$number.10 $name"; done; } >/etc/hosts
SCRIPT
  # accept-deploy-key STACK: adds the stack's key to the Git host, once the next command has created it.
  install /dev/stdin /usr/local/bin/accept-deploy-key <<'SCRIPT'
#!/bin/sh
until key=$(shoal stack source "$1" | grep -o 'ssh-ed25519 AAAA[^ ]*') && echo "$key" | ssh root@git.example.com 'cat >>/run/authorized_keys'; do
  sleep 1
done </dev/null >/dev/null 2>&1 &
SCRIPT
}

"$1"
