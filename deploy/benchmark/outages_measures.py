"""The measurements of bench --outages."""

import contextlib
import os
import signal
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from unittest.mock import patch

import faults
from cluster import Cluster, sleeping, wait
from images_cluster import run
from main import SETTLE_SECONDS
from measures import IDLE_SECONDS, cpu_seconds
from outages_client import HOST, TIMEOUT_SECONDS, Request, load
from outages_faults import cut_link, delay, drop, in_fabric, power_off, restart_daemon
from samples import Samples
from swarm import Swarm

IMAGE = "bb:1"
NODES = 5
# The client connects to ENTRY, which has no proxy and never fails.
ENTRY, VICTIM = "w1", "w2"
PORT = 8080
# TCP's initial retransmission timeout: a connection whose SYN was lost takes at least this long.
SLOW_SECONDS = 1
OUTAGE_SECONDS = 30
DISTURBANCE_SECONDS = 10

FAILED, SLOW, LAST, UNUSED = "Failed", "Slow", "Last failed or slow, s", "Longest unused backend, s"
RESTARTED = f"Tasks with a volume that an outage of {OUTAGE_SECONDS} s restarts"
IDLE = {role: f"Idle {role}, % of a core" for role in ("leader", "follower", "worker")}
MANY_TASKS, MOVING_TASKS = 200, 20
FULL_DAEMON = f"Idle leader with {MANY_TASKS} tasks, its daemon, % of a core"
FULL_NODE = f"Idle leader with {MANY_TASKS} tasks, all processes, % of a core"
HANDOVER = f"Handover of {MOVING_TASKS} tasks, s"
SERVER = ("/bin/sh", "-c", "hostname >/tmp/index.html; exec httpd -f -h /tmp")


class Deployment:
    """A web server on each node of a cluster, behind a published port and, in Shoal, a route."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.ports = cluster, {"port": PORT}
        if isinstance(cluster, Swarm):
            option = "--no-resolve-image"
            connect_client(cluster)
        else:
            option = f"--route={HOST}:80,tls=off"
            self.ports["route"] = 80
        service = ("--name=web", "--mode=global", "--stop-signal=SIGKILL", f"--publish={PORT}:80", option)
        cluster.cli("service", "create", "-d", *service, IMAGE, *SERVER)
        self.address = cluster.cli("node", "inspect", "--format", "{{.Status.Addr}}", ENTRY).strip()
        wait(lambda: len(cluster.running("web")) == NODES, poll=0.5)
        self.backends = self.warm_up()
        self.leader = cluster.leader()
        self.follower = "m3" if self.leader == "m2" else "m2"

    def warm_up(self) -> set[bytes | None]:
        """Waits for three seconds in which all requests are fast and reach all tasks. Returns the tasks."""
        for _ in range(20):
            requests = [request for sent in self.load(3).values() for request in sent]
            backends = {request.backend for request in requests}
            if len(backends) == NODES and not any(map(is_affected, requests)):
                return backends
        raise RuntimeError("requests fail, are slow or miss a task even without a fault")

    def load(self, seconds: int) -> dict[str, list[Request]]:
        return load(self.cluster, self.address, self.ports, seconds)


def connect_client(swarm: Swarm) -> None:
    """Gives the bridge an address, as Shoal's has, and enables forwarding in the entry's ingress sandbox."""
    in_fabric(swarm, "ip", "address", "add", "10.77.0.1/24", "dev", "br0")
    # The sandbox inherits the setting from the host's namespace, where this dockerd does not enable it.
    enter = ("nsenter", f"--net=/proc/{swarm.daemon(ENTRY)}/root/run/docker/netns/ingress_sbox")
    wait(lambda: run(*enter, "sysctl", "net.ipv4.ip_forward=1"), 60, 0.5)


Fault = tuple[str, Callable[[Deployment], None]]
# Nodes should stop using the unreachable backends.
OUTAGES: dict[str, Fault] = {
    "worker": ("A worker loses power", lambda d: power_off(d.cluster, VICTIM)),
    "leader": ("The leader loses power", lambda d: power_off(d.cluster, d.leader)),
    "link": ("One link is cut", lambda d: cut_link(d.cluster, ENTRY, d.follower)),
    "quorum": ("The quorum is lost", lambda d: power_off(d.cluster, d.leader, d.follower)),
}
# Nodes should keep using all backends.
DISTURBANCES: dict[str, Fault] = {
    "loss": ("2% packet loss", lambda d: drop(d.cluster, "numgen random mod 100 < 2")),
    "delay": (
        "A round trip of 500 ms",
        lambda d: delay(d.cluster, VICTIM, 0.5, DISTURBANCE_SECONDS + TIMEOUT_SECONDS),
    ),
    "restart": ("A daemon restarts", lambda d: restart_daemon(d.cluster, VICTIM)),
}


def traffic(deployment: Deployment, samples: Samples, fault: Fault, seconds: int) -> None:
    """Runs the client from one second before a fault until `seconds` after it."""
    title, inject = fault
    with ThreadPoolExecutor() as threads:
        client = threads.submit(deployment.load, 1 + seconds)
        time.sleep(1)
        start = time.monotonic()
        inject(deployment)
    for path, requests in client.result().items():
        affected = list(filter(is_affected, requests))
        values = {
            FAILED: sum(request.backend is None for request in affected),
            SLOW: sum(request.backend is not None for request in affected),
            LAST: max([start, *(request.start for request in affected)]) - start,
            UNUSED: max(longest_unused(requests, backend) for backend in deployment.backends),
        }
        for column, value in values.items():
            samples.add(f"{title}, {path}: {column}", value)


def is_affected(request: Request) -> bool:
    return request.backend is None or request.seconds >= SLOW_SECONDS


def longest_unused(requests: list[Request], backend: bytes | None) -> float:
    served = [requests[0], *(request for request in requests if request.backend == backend), requests[-1]]
    return max(later.start - earlier.start for earlier, later in pairwise(served))


def volume(deployment: Deployment, samples: Samples) -> None:
    """Disconnects the node of a task with a volume, and checks whether the task's process survives."""
    cluster = deployment.cluster
    # Either worker fits, so only the volume holds the task.
    cluster.create("db", 1, "--constraint=node.role==worker", "--mount=source=db,target=/data")
    wait(lambda: cluster.running("db") and sleeping(), 60, 0.2)
    [(_, node)], before = cluster.running("db"), sleeping()
    faults.cut(cluster, node)
    time.sleep(OUTAGE_SECONDS)
    faults.heal(cluster, node)
    wait(lambda: cluster.all_ready(NODES) and cluster.running("db"), 60, 0.2)
    time.sleep(SETTLE_SECONDS)
    samples.add(RESTARTED, int(sleeping() != before))


def idle(deployment: Deployment, samples: Samples) -> None:
    nodes = {"leader": deployment.leader, "follower": deployment.follower, "worker": VICTIM}
    time.sleep(SETTLE_SECONDS)
    before = {role: node_cpu_seconds(deployment.cluster, node) for role, node in nodes.items()}
    time.sleep(IDLE_SECONDS)
    for role, node in nodes.items():
        used = node_cpu_seconds(deployment.cluster, node) - before[role]
        samples.add(IDLE[role], 100 * used / IDLE_SECONDS)


def tasks(deployment: Deployment, samples: Samples) -> None:
    """Measures an idle leader that runs many services. A quarter of them have a health check."""
    cluster, node = deployment.cluster, deployment.leader
    for number in range(MANY_TASKS):
        check = () if number % 4 else ("--health-cmd=true",)
        cluster.create(f"s{number}", 1, f"--constraint=node.hostname=={node}", *check)
    wait(lambda: len(sleeping()) == MANY_TASKS, poll=1)
    # One period of the load history, and two of the health checks.
    seconds = 60
    time.sleep(seconds)
    daemon, processes = cpu_seconds(cluster.daemon(node)), node_cpu_seconds(cluster, node)
    time.sleep(seconds)
    samples.add(FULL_DAEMON, 100 * (cpu_seconds(cluster.daemon(node)) - daemon) / seconds)
    samples.add(FULL_NODE, 100 * (node_cpu_seconds(cluster, node) - processes) / seconds)


def handover(deployment: Deployment, samples: Samples) -> None:
    """Times a daemon from SIGTERM until its exit, while a mock of systemctl reports a shutdown."""
    cluster, names = deployment.cluster, [f"s{number}" for number in range(MOVING_TASKS)]

    def set_others(availability: str) -> None:
        for node in ("m1", "m2", "m3", ENTRY):
            cluster.cli("node", "update", f"--availability={availability}", node)

    def nodes() -> list[str]:
        return [node for name in names for _, node in cluster.running(name)]

    set_others("pause")
    for port, name in enumerate(names, PORT + 1):
        options = (f"--name={name}", "--stop-signal=SIGKILL", f"--publish={port}:80")
        cluster.cli("service", "create", "-d", *options, IMAGE, *SERVER)
    wait(lambda: nodes() == [VICTIM] * MOVING_TASKS)
    set_others("active")
    with tempfile.TemporaryDirectory(prefix="shoal-bench-") as scratch:
        systemctl = Path(scratch, "systemctl")
        systemctl.write_text("#!/bin/sh\necho stopping\n")
        systemctl.chmod(0o755)
        path = f"{scratch}:{os.environ['PATH']}"
        with patch.dict(os.environ, NOTIFY_SOCKET=f"{scratch}/notify", PATH=path):
            restart_daemon(cluster, VICTIM)
        time.sleep(SETTLE_SECONDS)
        pid, start = cluster.daemon(VICTIM), time.monotonic()
        os.kill(pid, signal.SIGTERM)
        wait(lambda: faults.namespace_of(pid) is None, 60)
        seconds = time.monotonic() - start
    if len(after := nodes()) != MOVING_TASKS or VICTIM in after:
        raise RuntimeError(f"after {seconds:.1f} s, the tasks run on {' '.join(after)}")
    samples.add(HANDOVER, seconds)


def node_cpu_seconds(cluster: Cluster, node: str) -> float:
    """Returns the CPU time of all processes of a node, and of their exited children, such as `nft`."""
    namespaces, ticks = faults.namespaces_of(cluster, node), 0
    for pid in faults.processes():
        if faults.namespace_of(pid) in namespaces:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                # proc(5): utime, stime, cutime and cstime.
                ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")
