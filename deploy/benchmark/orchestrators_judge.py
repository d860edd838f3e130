"""Finds the replicas that run, without asking any orchestrator."""

import contextlib
import os
import socket
from dataclasses import dataclass, field
from pathlib import Path

from isolation import in_network

PORT = 8080


@dataclass(eq=False)
class Replica:
    """A PID namespace with a live httpd that has responded with its version."""

    version: int
    node: str
    servers: set[int] = field(default_factory=set)


class Judge:
    """Watches the processes below a cgroup. httpd forks after it listens, so each needs only one check."""

    def __init__(self, cgroup: str) -> None:
        self.cgroup = cgroup
        self.checked: set[int] = set()
        self.by_namespace: dict[str, Replica] = {}

    def replicas(self) -> list[Replica]:
        alive = {int(name) for name in os.listdir("/proc") if name.isdigit()}
        self.checked &= alive
        for namespace, replica in list(self.by_namespace.items()):
            replica.servers &= alive
            if not replica.servers:
                del self.by_namespace[namespace]
        for pid in alive - self.checked:
            # The process may have exited, or not listen yet.
            with contextlib.suppress(OSError, ValueError):
                self.check(pid)
                self.checked.add(pid)
        return list(self.by_namespace.values())

    def sees(self, count: int, version: int) -> bool:
        """Returns whether exactly `count` replicas run, all of that version."""
        return [replica.version for replica in self.replicas()] == [version] * count

    def check(self, pid: int) -> None:
        if Path(f"/proc/{pid}/comm").read_bytes() != b"httpd\n":
            return
        if below := Path(f"/proc/{pid}/cgroup").read_text().partition(f"/{self.cgroup}/")[2]:
            namespace = pid_namespace(pid)
            if namespace not in self.by_namespace:
                self.by_namespace[namespace] = Replica(served_version(pid), below.split()[0].split("/")[0])
            self.by_namespace[namespace].servers.add(pid)


def pid_namespace(pid: int) -> str:
    return os.readlink(f"/proc/{pid}/ns/pid")


def served_version(pid: int) -> int:
    """Requests the page over the loopback interface of the process."""
    with in_network(f"/proc/{pid}/ns/net"):
        connection = socket.socket()
    with connection, connection.makefile("rb") as response:
        connection.settimeout(2)
        connection.connect(("127.0.0.1", PORT))
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return int(response.read().partition(b"\r\n\r\n")[2])
