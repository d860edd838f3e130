"""Scenarios: cgroup v2, AppArmor and the kernel's WireGuard."""

import contextlib
import socket

from guest import eventually
from rig import IMAGE, MARKER

ETH_P_ALL = 3


def cgroup_v2_enforces_limits(rig, node=None):
    node = node or rig.manager
    node.sh(f"shoal run -d --name limited -m 32m --cpus 0.5 --pids-limit 20 {IMAGE} sleep 1000000")
    # systemd rewrites the root's controllers at a reload.
    node.sh("systemctl daemon-reload")
    limits = "shoal exec -w /sys/fs/cgroup limited cat memory.max cpu.max pids.max"
    assert node.sh(limits).split() == ["33554432", "50000", "100000", "20"]
    node.sh("shoal pause limited")
    node.rejects(limits, "paused")
    node.sh("shoal unpause limited; shoal update --pids-limit 30 limited")
    assert node.sh(limits).split()[-1] == "30"
    node.rejects("shoal exec limited sh -c 'mknod /dev/x b 254 0 && head -c1 /dev/x'", "not permitted")
    node.rejects(f"shoal run --name hungry -m 32m {IMAGE} dd if=/dev/zero of=/dev/null bs=100M count=1")
    assert node.sh("shoal inspect --format '{{.State.OOMKilled}}' hungry") == "true"
    node.sh("shoal rm -f limited hungry")


def exec_enters_a_container_with_nested_cgroups(rig, node=None):
    node = node or rig.manager
    nest = "mkdir init && echo $$ >init/cgroup.procs && echo +memory >cgroup.subtree_control && echo ready"
    script = f"cd /sys/fs/cgroup; {nest}; exec sleep 1000000"
    node.sh(f"shoal run -d --name nested --privileged {IMAGE} sh -c '{script}'")
    node.wait("shoal logs nested | grep ready")
    node.expect("shoal exec nested cat /proc/self/cgroup", "/init")
    node.sh("shoal rm -f nested")


def apparmor_confines_containers_and_allows_unix_sockets(rig, node=None):
    node = node or rig.manager
    for process in ("1", "self"):
        node.expect(f"shoal exec client cat /proc/{process}/attr/current", "shoal-default (enforce)")
    node.sh("shoal exec -d client syslogd -n -O /dev/null")
    node.wait("shoal exec client test -S /dev/log")
    mount = f"--rm --cap-add SYS_ADMIN {IMAGE} mount -t tmpfs none /tmp"
    node.rejects(f"shoal run {mount}", "denied")
    node.sh(f"shoal run --security-opt apparmor=unconfined {mount}")


def cgroups_and_apparmor_work_on_debian_13(rig):
    node = rig.worker
    node.expect("cat /etc/os-release", 'VERSION_ID="13"')
    node.sh(f"shoal image load -i {rig.download(node, 'base.tar')}")
    node.sh(f"shoal run -d --name client --init {IMAGE} sleep 1000000")
    cgroup_v2_enforces_limits(rig, node)
    exec_enters_a_container_with_nested_cgroups(rig, node)
    apparmor_confines_containers_and_allows_unix_sockets(rig, node)
    node.sh("shoal rm -f client")


def the_kernels_wireguard_hides_traffic_between_nodes(rig):
    for node in rig.guests:
        node.expect("nsenter --net=/run/shoal/netns/underlay ip link show type wireguard", "shoal-wg")
    check_capture(rig, is_clear=False)
    rig.manager.sh("shoal swarm update --rotate-wireguard-keys")
    eventually(check_capture, rig, False)
    rig.manager.sh("shoal swarm update --encrypt=false")
    eventually(check_capture, rig, True)
    rig.manager.sh("shoal swarm update --encrypt")
    eventually(check_capture, rig, False)


def check_capture(rig, is_clear):
    """Checks whether a response from the worker is readable on its link."""
    frames = []
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as capture:
        capture.bind((rig.worker.name, ETH_P_ALL))
        rig.check_mesh()
        with contextlib.suppress(BlockingIOError):
            while True:
                frames.append(capture.recv(65536, socket.MSG_DONTWAIT))
    assert frames
    assert any(MARKER.encode() in frame for frame in frames) == is_clear
