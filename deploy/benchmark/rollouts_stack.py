"""A stack of the application of bench --rollouts, deployed with the default update settings."""

import contextlib
import json
import shutil
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from builds_contexts import context
from cluster import Cluster, wait
from docker_api import seconds
from outages_measures import ENTRY
from rollouts_app import PORT
from rollouts_client import Load, Traffic, browsing

SOURCES = ("rollouts_app.py", "rollouts_websocket.py")
DOCKERFILE = f"""\
FROM example-python:1
WORKDIR /app
COPY {" ".join(SOURCES)} ./
# The base image has no bytecode, which every container would otherwise compile at startup.
RUN python3 -c 'import rollouts_app'
COPY version .
CMD ["python3", "rollouts_app.py"]
"""
REPLICAS = 2
COMPOSE = """\
services:
  web:
    build: .
    x-routes: ["{host}:{port},tls=off"]
    deploy: {{replicas: {replicas}}}
"""
DEPLOY_TIMEOUT_SECONDS = 300
# Of load before the first release, and after the last replaced task has exited.
MARGIN_SECONDS = 3


@dataclass(frozen=True)
class Stack:
    cluster: Cluster
    name: str
    project: Path

    def deploy(self, version: str) -> subprocess.CompletedProcess[str]:
        """Builds and releases a version, and waits for the outcome."""
        (self.project / "version").write_text(version)
        socket = f"unix://{self.cluster.run}/m1/shoal.sock"
        client = ("env", f"XDG_CACHE_HOME={self.project.parent}/cache", self.cluster.program, "-H", socket)
        command = (*client, "stack", "deploy", "-c", str(self.project / "compose.yaml"), self.name)
        return subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=DEPLOY_TIMEOUT_SECONDS
        )

    def rollout_start(self) -> float | None:
        """Returns the Unix time at which the service's latest update or rollback started, if it has one."""
        output = self.cluster.cli("service", "inspect", "--format={{json .UpdateStatus}}", f"{self.name}_web")
        return float(seconds(status["StartedAt"])) if (status := json.loads(output)) else None

    def running_tasks(self) -> int:
        """Counts the tasks that run, including those that are draining."""
        states = self.cluster.cli("service", "ps", "--format={{.CurrentState}}", f"{self.name}_web")
        return sum(state.startswith("Running") for state in states.splitlines())


@contextlib.contextmanager
def under_load(cluster: Cluster, scratch: Path, name: str, traffic: Traffic) -> Iterator[tuple[Stack, Load]]:
    """Deploys version 0 of a new stack, and sends requests until the tasks that the caller replaced exit."""
    host = f"{name}.bench.test"
    address = cluster.cli("node", "inspect", "--format", "{{.Status.Addr}}", ENTRY).strip()
    with context(scratch, DOCKERFILE) as project:
        for source in SOURCES:
            shutil.copy(Path(__file__).with_name(source), project)
        (project / "compose.yaml").write_text(COMPOSE.format(host=host, port=PORT, replicas=REPLICAS))
        stack = Stack(cluster, name, project)
        if (deployed := stack.deploy("0")).returncode:
            raise RuntimeError(f"the first deployment of {name} failed: {deployed.stderr}")
        with browsing(cluster, address, host, traffic) as load:
            time.sleep(MARGIN_SECONDS)
            if failures := load.failures():
                raise RuntimeError(f"requests to {name} fail even without a release: {failures[0].error}")
            yield stack, load
            wait(lambda: stack.running_tasks() == REPLICAS, 60, 0.5)
            time.sleep(MARGIN_SECONDS)
