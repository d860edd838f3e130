"""The faults of bench --outages. None is repaired, because each gets a new cluster."""

import fcntl
import os
import select
import signal
import struct
import time
from collections import deque

import faults
from cluster import Cluster, wait
from images_cluster import run
from outages_client import fabric_threads

RESTART_PAUSE_SECONDS = 2
# From linux/if_tun.h.
TUNSETIFF, IFF_TAP = 0x400454CA, 2


def power_off(cluster: Cluster, *nodes: str) -> None:
    """Cuts the links first, so that no peer sees a connection close."""
    for node in nodes:
        faults.cut(cluster, node)
    for node in nodes:
        faults.kill_node(cluster, node)


def restart_daemon(cluster: Cluster, node: str) -> None:
    pid = cluster.daemon(node)
    os.kill(pid, signal.SIGTERM)
    wait(lambda: faults.namespace_of(pid) is None, 30)
    time.sleep(RESTART_PAUSE_SECONDS)
    cluster.up()


def cut_link(cluster: Cluster, one: str, other: str) -> None:
    drop(cluster, f"iifname {{ {one}, {other} }} oifname {{ {one}, {other} }}")


def drop(cluster: Cluster, match: str) -> None:
    """Drops the frames between nodes that match an nftables expression. The client's are not affected."""
    add_chain(cluster, "bridge", "drops", "forward", f"{match} drop")


def delay(cluster: Cluster, node: str, latency: float, seconds: int) -> None:
    """Delays the frames to a node for `seconds`. Uses a TAP device, because not every kernel has netem."""
    end = time.monotonic() + seconds
    with fabric_threads(cluster) as threads, threads.submit(open, "/dev/net/tun", "r+b", 0).result() as tap:
        fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", b"delay", IFF_TAP))
        in_fabric(cluster, "ip", "link", "set", "delay", "up")
        add_chain(cluster, "netdev", "release", "ingress device delay", f"meta mark set 1 fwd to {node}")
        add_chain(cluster, "netdev", "hold", f"egress device {node}", "meta mark != 1 fwd to delay")
        frames: deque[tuple[float, bytes]] = deque()
        while (now := time.monotonic()) < end:
            due = frames[0][0] if frames else end
            if due <= now:
                tap.write(frames.popleft()[1])
            elif select.select([tap], [], [], due - now)[0]:
                frames.append((time.monotonic() + latency, tap.read(65536)))


def add_chain(cluster: Cluster, family: str, name: str, hook: str, rule: str) -> None:
    # With br_netfilter, which dockerd loads, IP frames skip a bridge chain of priority 0.
    chain = f"chain {name} {{ type filter hook {hook} priority -200; {rule}; }}"
    in_fabric(cluster, "nft", f"table {family} bench {{ {chain}; }}")


def in_fabric(cluster: Cluster, *command: str) -> None:
    run("nsenter", f"--net={cluster.run}/netns/fabric", *command)
