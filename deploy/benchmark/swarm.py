"""A Docker Swarm of three managers and two workers, with the interface of the Shoal cluster."""

import contextlib
import json
import tempfile
import urllib.parse
from pathlib import Path
from typing import Any

import docker_api
from cluster import CALL_TIMEOUT, CallFailed, Cluster, wait
from images_cluster import run
from isolation import cgroup, dockerd_program, namespaces

# They exist only in the namespaces of the nodes, which have no route out.
ADDRESSES = {node: f"10.77.0.{11 + index}" for index, node in enumerate(("m1", "m2", "m3", "w1", "w2"))}


class Swarm(Cluster):
    """Each node has its own dockerd, and the image `name` with the files of the directory `layer`."""

    def __init__(self, layer: str, name: str) -> None:
        self.program = str(dockerd_program().parent.parent / "bin/docker")
        self.layer, self.image = layer, name
        self.resources = contextlib.ExitStack()
        # The PID of each node's init process, and what ends it.
        self.started: dict[str, tuple[int, contextlib.ExitStack]] = {}

    def begin(self) -> None:
        self.down()
        directory = tempfile.TemporaryDirectory(prefix="shoal-bench-", dir="/var/tmp")
        self.run = self.resources.enter_context(directory)
        self.cgroup = self.resources.enter_context(cgroup(Path(self.run).name))
        self.connect()
        self.up()
        self.cli("swarm", "init", "--advertise-addr", ADDRESSES["m1"], "--task-history-limit", "1")
        run("tar", "-cf", f"{self.run}/image.tar", "-C", self.layer, ".")
        for node in ADDRESSES:
            self.cli("import", f"{self.run}/image.tar", self.image, via=node)
            if node != "m1":
                token = self.cli("swarm", "join-token", "-q", "manager" if node[0] == "m" else "worker")
                self.cli("swarm", "join", "--token", token.strip(), ADDRESSES["m1"], via=node)
        wait(lambda: [row[1] for row in self.nodes()] == ["Ready"] * len(ADDRESSES), 60)

    def connect(self) -> None:
        """Creates the nodes' network namespaces, and a bridge between them."""
        Path(self.run, "netns").mkdir()
        for name in ("fabric", *ADDRESSES):
            file = Path(self.run, "netns", name)
            file.touch()
            run("unshare", f"--net={file}", "ip", "link", "set", "lo", "up")
            self.resources.callback(run, "umount", str(file))
        link = (*self.enter("fabric"), "ip", "link")
        run(*link, "add", "br0", "up", "type", "bridge")
        for node, address in ADDRESSES.items():
            run(*link, "add", node, "type", "veth", "peer", "eth0", "netns", f"{self.run}/netns/{node}")
            run(*link, "set", node, "master", "br0", "up")
            run(*self.enter(node), "ip", "address", "add", f"{address}/24", "dev", "eth0")
            run(*self.enter(node), "ip", "link", "set", "eth0", "up")

    def enter(self, node: str) -> tuple[str, ...]:
        return ("nsenter", f"--net={self.run}/netns/{node}")

    def up(self, managers: int = 3, workers: int = 2) -> None:
        """Starts the nodes whose daemon does not run."""
        for node in list(ADDRESSES)[: managers + workers]:
            if node in self.started:
                with contextlib.suppress(CallFailed):
                    self.get("/version", node)
                    continue
                self.started.pop(node)[1].close()
            self.start(node)

    def start(self, node: str) -> None:
        directory = Path(self.run, node)
        directory.mkdir(exist_ok=True)
        command = (
            *self.enter(node),
            *("unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', node),
            # Tasks then start without a pull, as Shoal's do with a loaded image.
            *("env", "DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1", str(dockerd_program())),
            *("-H", f"unix://{directory}/docker.sock", f"--data-root={directory}/data"),
            *("--storage-driver=overlay2", "--exec-opt=native.cgroupdriver=cgroupfs"),
            f"--cgroup-parent={self.cgroup}/{node}",
        )
        stack = contextlib.ExitStack()
        self.started[node] = (stack.enter_context(namespaces(directory / "log", *command)), stack)
        wait(lambda: self.get("/version", node), 90)

    def down(self) -> None:
        while self.started:
            self.started.popitem()[1][1].close()
        self.resources.close()

    def daemon(self, node: str) -> int:
        init = self.started[node][0]
        children = Path(f"/proc/{init}/task/{init}/children").read_text().split()
        return next(int(pid) for pid in children if Path(f"/proc/{pid}/comm").read_text() == "dockerd\n")

    def cli(self, *words: str, via: str = "m1", timeout: float = 30.0) -> str:
        client = ("--config", f"{self.run}/client", "-H", f"unix://{self.run}/{via}/docker.sock")
        return str(Cluster.command(self, *client, *words, timeout=timeout))

    def create(self, name: str, replicas: int, *options: str, via: str = "m1") -> None:
        Cluster.create(self, name, replicas, "--no-resolve-image", *options, via=via)

    def get(self, target: str, via: str, timeout: float = 5.0) -> Any:
        """Polls over the socket, because starting Docker's client that often would slow the cluster."""
        try:
            return docker_api.call(f"{self.run}/{via}/docker.sock", "GET", target, timeout=timeout)
        except (OSError, RuntimeError) as error:
            raise CallFailed(f"GET {target}: {error}") from error

    def nodes(self, via: str = "m1", timeout: float = CALL_TIMEOUT) -> list[list[str]]:
        rows = []
        for node in self.get("/nodes", via, timeout):
            role = "Leader" if node.get("ManagerStatus", {}).get("Leader") else ""
            state = node["Status"]["State"].title()
            rows.append([node["Description"].get("Hostname", ""), state, role, node["ID"]])
        return rows

    def running(self, name: str, via: str = "m1") -> list[tuple[str, str]]:
        hosts = {node: host for host, _, _, node in self.nodes(via)}
        filters = urllib.parse.quote(json.dumps({"service": [name], "desired-state": ["running"]}))
        tasks = self.get(f"/tasks?filters={filters}", via)
        return [(task["ID"], hosts[task["NodeID"]]) for task in tasks if task["Status"]["State"] == "running"]
