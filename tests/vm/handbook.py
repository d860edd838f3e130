"""Scenarios: the handbook's three commands from a laptop, and its recipe for uploads on NFS."""

import os
import re
import shutil
from pathlib import Path

from guest import eventually, run
from rig import EXAMPLE, IMAGE, MARKER

SCALING = Path(__file__).resolve().parents[2] / "docs/handbook/5-scaling.md"
STACK = """services:
  web:
    image: {image}
    command: [sleep, "1000000"]
    init: true
    volumes: ["uploads:/uploads"]
    deploy: {deploy}
"""


def three_commands_go_from_empty_servers_to_https(rig):
    """The host is the laptop. Afterward, the guests start again from their empty images."""
    home, [deb] = rig.ca.with_name("laptop"), rig.work.glob("new/shoal_*.deb")
    run("dpkg-deb", "--extract", deb, home)
    ssh = home / "usr/bin/ssh"
    options = " ".join(str(option) for option in rig.manager.ssh_options if "Control" not in str(option))
    ssh.write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} {options} "$@"\n')
    ssh.chmod(0o755)
    project = shutil.copytree(EXAMPLE, home / "example")
    (project / "index.txt").write_text(MARKER)

    def shoal(*args):
        environment = (f"PATH={ssh.parent}:{os.environ['PATH']}", f"XDG_CONFIG_HOME={home}")
        return run("env", f"--chdir={project}", *environment, "shoal", *args)

    for guest in rig.guests:
        guest.wait("true")
        guest.rejects("command -v shoal")
    # Emulated nodes miss the default heartbeat under load.
    shoal("swarm", "init", "--package", deb, "--dispatcher-heartbeat", "20s", f"ssh://root@{rig.manager.address}")
    shoal("node", "add", "--package", deb, f"ssh://root@{rig.worker.address}")
    # The guests have no registry.
    shoal("image", "load", "-i", rig.work / "base.tar")
    assert "https://example.test" in shoal("stack", "deploy", "example")
    rig.ca.write_text(shoal("cert", "ca"))
    for guest in rig.guests:
        eventually(rig.check_site, guest)
    for guest in rig.guests:
        guest.reinstall()


def uploads_move_to_nfs_and_replicas_spread(rig):
    export, copy, volumes = re.findall(r"virtual machines -->\n```\w+\n(.*?)```", SCALING.read_text(), re.S)
    node, nas = rig.manager, rig.worker

    def deploy(settings, volumes):
        file = rig.ca.with_name("uploads.yaml")
        file.write_text(STACK.format(image=IMAGE, deploy=settings) + volumes)
        node.upload(file)
        node.sh("shoal stack deploy -c uploads.yaml shop")

    for guest in rig.guests:
        guest.sh(f"echo {nas.address} nas.example.com >>/etc/hosts")
    deploy("{placement: {constraints: [node.hostname==node1]}}", "volumes: {uploads: {}}\n")
    node.sh("shoal exec shop_web sh -c 'echo old >/uploads/old; chown 101 /uploads/old'")
    # The guests have the package, but no mirror.
    nas.sh(export.replace("apt-get install -y nfs-kernel-server", "systemctl start nfs-server"))
    node.sh(copy.replace("server1", "node1"))
    deploy("{replicas: 2, placement: {max_replicas_per_node: 1}}", volumes)
    node.sh("shoal exec shop_web.1 sh -c 'echo new >/uploads/new'")
    node.expect("shoal exec shop_web.2 sh -c 'cd /uploads; cat old new; stat -c %u old'", "old\nnew\n101")
    node.sh("shoal stack rm --volumes --force shop")
