"""Fills a cluster with objects of every kind, in proportion to a number of services."""

import argparse
import json
import math
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import CallFailed
from commands_client import Client
from harness import pack_image

# The cluster stores it, so no registry is asked.
IMAGE = "shoal.internal/web:1"
SERVE = "trap 'exit 0' TERM; seq 1000; httpd -p 8080 -h /etc; sleep 1000000 & wait"
# The number of services in each stack other than `main`, and for each volume of `main`.
STACK_SIZE = SERVICES_PER_VOLUME = 5
SNAPSHOT_MAX_VOLUMES = 64
RELEASES = 3
PARALLEL_COMMANDS = 8


def populate(client: Client, given: argparse.Namespace, size: int) -> None:
    """Creates `size` services of one task: half in the stack `main`, and the others in small stacks."""
    files, half = client.directory, size // 2
    pack_image(given, files / "image.tar", IMAGE, command=("sh", "-c", SERVE))
    pack_image(given, files / "other.tar", "other:1")
    (files / "content").write_text("content\n")
    (files / "context").mkdir()
    (files / "context/Dockerfile").write_text(f"FROM {IMAGE}\nRUN touch /built\n")
    client.variables |= {"image": IMAGE}

    def each(divisor: int, *steps: str) -> list[str]:
        return [step.format(index) for step in steps for index in range(math.ceil(size / divisor))]

    def run(*steps: str) -> None:
        threads = ThreadPoolExecutor(PARALLEL_COMMANDS)
        try:
            for step, outcome in [(step, threads.submit(client.execute, step)) for step in steps]:
                if error := outcome.exception():
                    raise CallFailed(f"{step}: {error}")
        finally:
            threads.shutdown(cancel_futures=True)

    run("shoal image load -i image.tar", "tar -cf files.tar content")
    run("shoal image push $image")
    for release in range(RELEASES):
        write_stack(files, "main", half, label=release, volumes=True)
        run("shoal stack deploy -c main.yaml main")
    write_stack(files, "main", half, label=RELEASES, volumes=True, file="main-next", environment="next")
    write_stack(files, "fresh", half)
    write_stack(files, "stopped", size, replicas=0)
    small = {
        f"app{index}": min(STACK_SIZE, size - first)
        for index, first in enumerate(range(half, size, STACK_SIZE))
    }
    for name, count in small.items():
        write_stack(files, name, count)
    run(*(f"shoal stack deploy -c {name}.yaml {name}" for name in small))

    client.execute("shoal service ps -q --no-trunc --filter desired-state=running main_s0", "task")
    client.execute("shoal node inspect --format {{.ID}} w1", "node")
    client.execute("shoal node inspect --format {{.Status.Addr}} m1", "address")
    run(
        "shoal stack snapshot main",
        *each(4, "shoal run -d --name box{} -p 8080 $image", "shoal run --name exited{} $image true"),
        *each(2, "shoal image import -c 'ENV A={0}' files.tar image{0}:1", "shoal volume create volume{}"),
        *each(2, "shoal user create --role viewer user{}"),
        *each(
            10, "shoal network create network{}", "shoal job run --name job{} --schedule @yearly $image true"
        ),
        *each(1, "curl -fksS --resolve s0.main.test:443:$address https://s0.main.test/passwd?{}-[1-10]"),
    )
    run("shoal job start job0", "shoal swarm backup create")
    client.variables["now"] = str(int(time.time()))


def write_stack(
    files: Path,
    name: str,
    count: int,
    *,
    file: str = "",
    label: int = 0,
    environment: str = "",
    replicas: int = 1,
    volumes: bool = False,
) -> None:
    """Writes a Compose file in which each service has its own route, secret and config."""
    names = [f"s{index}" for index in range(count)]
    stateful = names[::SERVICES_PER_VOLUME][:SNAPSHOT_MAX_VOLUMES] if volumes else []
    services = {
        service: {
            "image": IMAGE,
            "environment": {"VERSION": environment},
            "x-routes": [f"{service}.{name}.test:8080,tls=internal"],
            "secrets": [service],
            "configs": [service],
            "volumes": [f"{service}:/data"] * (service in stateful),
            "deploy": {"replicas": replicas, "labels": {"release": str(label)}},
        }
        for service in names
    }
    contents = {service: {"file": "content"} for service in names}
    stack = {
        "services": services,
        "secrets": contents,
        "configs": contents,
        "volumes": dict.fromkeys(stateful),
    }
    (files / f"{file or name}.yaml").write_text(json.dumps(stack, indent=1))
