"""A control node and two workers, and the operations that each orchestrator provides on them."""

import abc
import contextlib
import functools
import re
import ssl
import tempfile
import urllib.request
from pathlib import Path

from cluster import CallFailed, wait
from harness import uninterrupted
from isolation import last_line
from orchestrators_nodes import ADDRESSES, SHARED, Cgroup, Node


class Orchestrator(abc.ABC):
    # The daemon that holds the images, a check that it responds, and the command that loads an archive.
    engine: str
    engine_check: str
    load: str
    # The programs whose versions are reported.
    programs: tuple[str, ...]

    def __init__(self, scratch: Path) -> None:
        self.scratch, self.shared, self.cgroup = scratch, scratch / "shared", Cgroup(scratch.name)
        self.resources = contextlib.ExitStack()
        self.nodes: list[Node] = []
        self.versions = "not started"

    def prepare(self) -> None:
        """Replaces the nodes with new ones that have their configuration and images, and run no daemon."""
        self.down()
        with uninterrupted():
            directory = Path(self.resources.enter_context(tempfile.TemporaryDirectory(dir=self.scratch)))
            self.resources.enter_context(self.cgroup.created())
        self.nodes = [Node(directory / name, self.shared, self.cgroup, self.resources) for name in ADDRESSES]
        self.control, *self.workers = self.nodes
        self.versions = ", ".join(f"{program} {self.version(program)}" for program in self.programs)
        self.configure()
        self.start_engines(self.workers)
        for node in self.workers:
            node.run(f"for archive in {SHARED}/*.tar; do {self.load} $archive || exit; done")
            node.stop_daemons()

    def down(self) -> None:
        with uninterrupted():
            self.nodes = []
            self.resources.close()

    def start_engines(self, nodes: list[Node]) -> None:
        for node in nodes:
            node.start(self.engine)
        for node in nodes:
            wait(functools.partial(succeeds, node, self.engine_check), 60, 0.02)

    def version(self, program: str) -> str:
        return str(re.findall(r"\d+\.\d+\.\d+", self.control.run(f"{program} --version"))[0])

    def exited_daemons(self) -> dict[str, str]:
        """Returns the last log line of each daemon that has exited."""
        return {
            f"{name} on {node.name}": last_line(node.log(name))
            for node in self.nodes
            for name, process in node.daemons.items()
            if process.poll() is not None
        }

    @abc.abstractmethod
    def configure(self) -> None:
        """Writes the nodes' configuration."""

    @abc.abstractmethod
    def start(self) -> None:
        """Starts every daemon, and returns when the orchestrator reports that its workers are ready."""

    @abc.abstractmethod
    def converged(self, name: str, count: int) -> bool:
        """Returns the orchestrator's own view, which only decides when the next measurement may start."""

    # These return the command that a user would type. Only that of `update` waits for the result.

    @abc.abstractmethod
    def create(self, name: str, count: int, in_pairs: bool) -> str: ...

    @abc.abstractmethod
    def update(self, name: str, count: int, version: int) -> str: ...

    @abc.abstractmethod
    def scale(self, name: str, count: int) -> str: ...

    @abc.abstractmethod
    def remove(self, name: str) -> str: ...


def succeeds(node: Node, script: str) -> bool:
    node.run(script)
    return True


def get(url: str, context: ssl.SSLContext | None = None) -> str:
    """Polls an API directly, because starting a client that often would slow the cluster."""
    handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
    try:
        with urllib.request.build_opener(*handlers).open(url, timeout=5) as response:
            return str(response.read(), "utf-8")
    except OSError as error:
        raise CallFailed(f"GET {url}: {error}") from error
