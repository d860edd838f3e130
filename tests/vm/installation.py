"""Scenarios: packages, the first site, and a second node."""

import re

from guest import eventually, run
from rig import EXAMPLE, FILES, IMAGE, MARKER

DAEMON_PID = "systemctl show --value -p MainPID shoal"


def the_install_script_checks_the_digest_and_installs_the_deb(rig):
    node = rig.manager
    node.wait("true")
    script, deb, _ = (rig.download(node, f"old/{name}") for name in ("install.sh", "shoal_*.deb", "SHA*"))
    node.rejects(f"truncate -s 1M {deb}; sh {script} /root", "does not match its digest")
    node.rejects("command -v shoal || command -v cargo")
    node.sh(f"curl -fsS {FILES}/old/install.sh | sh -s {FILES}/old")
    node.expect("systemctl show shoal", "Type=notify", "ActiveState=active", "UnitFileState=enabled")
    assert node.sh(f"cat /proc/$({DAEMON_PID})/oom_score_adj") == "-500"
    node.sh("shoal system check")


def a_stack_goes_from_source_to_https(rig):
    node = rig.manager
    # Emulated nodes miss the default heartbeat under load.
    node.expect("shoal swarm init --dispatcher-heartbeat 20s", "is encrypted with WireGuard")
    node.sh("shoal swarm update --allow privileged,unconfined")
    node.sh(f"shoal image load -i {rig.download(node, 'base.tar')}")
    node.upload(EXAMPLE)
    node.expect(f"cd example; echo {MARKER} >index.txt; shoal stack deploy example", "https://example.test")
    rig.ca.write_text(node.sh("shoal cert ca"))
    eventually(rig.check_site, node)
    node.sh(f"shoal run -d --name client --init --restart unless-stopped {IMAGE} sleep 1000000")


def node_add_installs_and_joins_once(rig):
    rig.worker.wait("true")
    add = f"shoal node add ssh://root@{rig.worker.address}"
    rig.manager.sh(add)
    daemon = rig.worker.sh(DAEMON_PID)
    rig.manager.sh(add)
    assert rig.worker.sh(DAEMON_PID) == daemon != "0"
    rig.manager.sh(
        f"shoal service create -q --name far --init --constraint node.hostname==node2 -p 9090:80 {IMAGE} "
        f"sh -c 'echo {MARKER} >/tmp/index.html; exec httpd -f -h /tmp'"
    )
    rig.wait_for_traffic()


def an_upgrade_restarts_the_daemon_and_no_container(rig):
    node, processes = rig.manager, "pgrep -x 'nginx|sleep'"
    daemon, containers = node.sh(DAEMON_PID), node.sh(processes)
    node.sh(f"echo '# edited' >>/etc/shoal/config.toml; sh install.sh {FILES}/new")
    assert node.sh(DAEMON_PID) not in (daemon, "0")
    rig.wait_for_traffic()
    assert node.sh(processes) == containers
    node.expect("cat /etc/shoal/config.toml", "# edited")


def node_add_replaces_a_copied_binary_with_a_package(rig):
    server = rig.worker.sh("pgrep -ox httpd")
    deb = rig.download(rig.manager, "new/shoal_*.deb")
    add = f"shoal node add --package {deb} ssh://root@{rig.worker.address}"
    remedy = re.search(r"shadow the package: run '(.*)'", rig.manager.sh(add, check=False))
    assert remedy, "the copied binary was not reported"
    rig.worker.sh(remedy[1])
    rig.manager.sh(add)
    daemon = rig.worker.sh(DAEMON_PID)
    assert rig.worker.sh(f"readlink /proc/{daemon}/exe") == "/usr/bin/shoal"
    rig.manager.sh(add)
    rig.wait_for_traffic()
    assert (rig.worker.sh(DAEMON_PID), rig.worker.sh("pgrep -ox httpd")) == (daemon, server)


def removal_needs_an_empty_node_and_keeps_volumes(rig):
    node = rig.manager
    node.rejects("dpkg --remove shoal", "shoal swarm leave")
    rig.check_site(node)
    node.sh("shoal swarm leave --force")
    node.rejects("dpkg --remove shoal", "shoal rm -f")
    node.sh(f"shoal run --rm -v kept:/data {IMAGE} touch /data/precious; shoal rm -f $(shoal ps -aq)")
    node.wait("dpkg --purge shoal")
    node.rejects("systemctl is-active shoal || ls /usr/bin/shoal || ls /etc/shoal")
    node.expect("find /var/lib/shoal/volumes", "precious")


def the_rpms_install_and_uninstall(rig):
    """Runs their scripts on Debian, so their dependencies are not checked."""
    node = rig.manager
    node.sh("dpkg --remove docker.io")
    files = " ".join(rig.download(node, f"new/shoal-{name}*.rpm") for name in ("[0-9]", "docker"))
    node.sh(f"rpm --install --nodeps {files}")
    node.expect(f"docker run --name last -v kept:/data {IMAGE} ls /data", "precious")
    node.rejects("rpm --erase --nodeps shoal", "shoal rm -f")
    node.sh("docker rm last")
    node.wait("rpm --erase --nodeps shoal")
    node.rejects("systemctl is-active shoal || ls /usr/bin/shoal")


def the_tarball_installs(rig):
    rig.manager.sh(f"sh install.sh --format tar {FILES}/new")
    rig.manager.expect(f"/usr/local/bin/shoal run --rm -v kept:/data {IMAGE} ls /data", "precious")
    [tarball] = rig.work.glob("new/*.tar.gz")
    assert "third-party-licenses" in run("tar", "-tf", tarball)
