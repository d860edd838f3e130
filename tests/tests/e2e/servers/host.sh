# shellcheck shell=sh
# A server with sshd, its own /etc, /usr and /var, and a stand-in for systemd. Runs in an empty directory, as process 1 of new
# mount, network, PID and UTS namespaces. $1 is its name, and the parent directory has the ssh key. Prints a line when it is
# ready, and exits when stdin is closed.
set -eu
[ $$ = 1 ]

hostname "$1"
ip link set lo up
for tree in etc usr var; do
  mkdir "$tree" "$tree.work"
  mount -t overlay overlay -o "lowerdir=/$tree,upperdir=$tree,workdir=$tree.work" "/$tree"
done
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs -o mode=700 tmpfs /root
rm -rf /usr/bin/shoal /usr/local/bin/shoal /etc/systemd/system/shoal*.service /etc/shoal /usr/sbin/policy-rc.d /etc/ssh/ssh_config
mkdir -p data /var/lib/shoal /run/sshd /run/systemd/system /root/.ssh
mount --bind data /var/lib/shoal
mount --make-rshared /

# Logs the calls that change something, and runs the unit's ExecStart. A reboot stops the daemon and its containers, and starts it.
rm -f /usr/bin/systemctl
cat >/usr/bin/systemctl <<'SCRIPT'
#!/bin/sh
for word; do
  shift
  case $word in -*) ;; *) set -- "$@" "$word" ;; esac
done
is_running() { ! flock -n /run/daemon.lock true; }
case $1 in
  is-enabled) echo enabled; exit ;;
  is-active) [ "${2%.service}" = shoal ] && is_running; exit ;;
  is-system-running) [ ! -e /run/stopping ] || echo stopping; exit ;;
  reboot)
    setsid sh -c 'touch /run/stopping; systemctl stop shoal; shoal daemon --stop-containers
      rm /run/stopping /run/shoal/boot-token; systemctl start shoal' \
      </dev/null >>/run/daemon.log 2>&1 &
    exit ;;
  show) is_running && cat /run/daemon.pid; exit ;;
  daemon-reload | enable | preset | start | restart | stop) echo "$*" >>/run/systemctl.log ;;
  *) exit 1 ;;
esac
case $1 in restart | stop)
  if is_running; then kill "$(cat /run/daemon.pid)"; flock /run/daemon.lock true; fi
esac
case $1 in restart | start)
  ! is_running || exit 0
  daemon=$(sed -sn 's/^ExecStart=//p' /etc/systemd/system/shoal.service /usr/lib/systemd/system/shoal.service 2>/dev/null | head -n1)
  export SHOAL_REBOOT_COMMAND='systemctl reboot' NOTIFY_SOCKET=/run/notify
  setsid flock -o /run/daemon.lock sh -c "echo \$\$ >/run/daemon.pid; exec $daemon --image-gc-high-threshold=100 \
    --disk-pressure-threshold=100" </dev/null >>/run/daemon.log 2>&1 &
  until shoal info >/dev/null 2>&1; do
    [ -e "/proc/$!/cwd" ] || exit 1
    sleep 0.1
  done
esac
SCRIPT
chmod 755 /usr/bin/systemctl

printf '%s\n' 'root:*:0:0::/root:/bin/sh' 'guest:*:4321:4321::/:/bin/sh' 'sshd:*:4322:4322::/run/sshd:/bin/false' \
  '_apt:*:42:65534::/:/bin/false' >/etc/passwd
printf '%s:*:::::::\n' root guest >/etc/shadow
install -m 644 ../key.pub /run/authorized_keys
install -m 600 ../key /root/.ssh/id_ed25519
echo "* $(cat ../key.pub)" >/root/.ssh/known_hosts
echo 'BatchMode yes' >/root/.ssh/config
/usr/sbin/sshd -f /dev/null -E "$PWD/sshd.log" -h "$PWD/../key" -p 22 -p 2222 -o AuthorizedKeysFile=/run/authorized_keys
until [ -e /run/sshd.pid ]; do sleep 0.05; done
echo ready
# The shell stays, to reap orphans.
cat >/dev/null
exit 0
