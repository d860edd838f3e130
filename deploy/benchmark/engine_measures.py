"""The engine benchmarks. Each repeats one client command, checks its effect, and yields its seconds."""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from cluster import SLEEP
from harness import timed
from images_cluster import run
from isolation import Engine

IMAGE = "bb:1"
# A sleep that is process 1 ignores SIGTERM.
STOP_SIGNAL = "SIGKILL"


@dataclass(frozen=True)
class Setup:
    """An engine that has IMAGE, the number of times to run a command, and the size of the Compose project."""

    engine: Engine
    count: int
    services: int

    def docker(self, *args: str) -> str:
        return run(*self.engine.client, *args).strip()


def run_and_remove(setup: Setup) -> Iterator[float]:
    """Times a container in the default bridge network, from its creation to its removal."""
    for _ in range(setup.count):
        seconds, output = timed((*setup.engine.client, "run", "--rm", IMAGE, "echo", "hello"))
        if output != "hello":
            raise RuntimeError(f"the container printed {output!r} instead of 'hello'")
        yield seconds


def restart(setup: Setup) -> Iterator[float]:
    """Times the restart of a running container."""
    container = setup.docker("run", "--detach", "--stop-signal", STOP_SIGNAL, IMAGE, *SLEEP)
    inspect = ("container", "inspect", "--format", "{{.State.Status}} {{.State.StartedAt}}", container)
    for _ in range(setup.count):
        before = setup.docker(*inspect)
        seconds, _ = timed((*setup.engine.client, "restart", container))
        after = setup.docker(*inspect)
        if after == before or not after.startswith("running"):
            raise RuntimeError(f"the container was not restarted: {before!r}, then {after!r}")
        yield seconds
    setup.docker("rm", "--force", container)


def compose_up(setup: Setup) -> Iterator[float]:
    """Times the creation and start of independent services and their network."""
    service = {"image": IMAGE, "command": SLEEP, "stop_signal": STOP_SIGNAL}
    file = setup.engine.directory / "compose.yaml"
    file.write_text(json.dumps({"services": {f"app{number}": service for number in range(setup.services)}}))
    compose = (*setup.engine.environment, "docker-compose", "--project-name", "bench", "--file", str(file))
    for _ in range(setup.count):
        seconds, _ = timed((*compose, "up", "--detach"))
        running = run(*compose, "ps", "--quiet", "--status", "running").split()
        if len(running) != setup.services:
            raise RuntimeError(f"only {len(running)} of {setup.services} services are running")
        run(*compose, "down")
        yield seconds


MEASURES: dict[str, Callable[[Setup], Iterator[float]]] = {
    "run": run_and_remove,
    "restart": restart,
    "compose": compose_up,
}
