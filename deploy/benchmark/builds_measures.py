"""The build benchmarks. Each run starts a new builder, and removes it with its data."""

import contextlib
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from builds_builders import BUILDERS, SHOAL, Builder, Host
from builds_contexts import COPY_ALL, application, change_one_file, context, trivial_steps, write_files
from cluster import CallFailed
from harness import recorded, timed, write_random
from images_cluster import TIMEOUT, run
from measures import memory_mib
from samples import Samples

COLD, CHANGED, UNCHANGED = "Cold build", "Rebuild after one changed file", "Unchanged build"
STEP = "One trivial `RUN`"
DEPLOY = "Unchanged `stack deploy`"
FEW_STEPS = 2
# The ratio of a large context to the small one that it is compared with.
SCALE = 10


@dataclass(frozen=True)
class Setup:
    """The inputs of all benchmarks. `samples` has an entry for each of BUILDERS."""

    host: Host
    samples: dict[str, Samples]
    runs: int
    steps: int
    files: int
    context_mb: int


def rebuilds(setup: Setup) -> None:
    """Times the first build of an application, a build after a change, and a build without one."""
    for _ in range(setup.runs):
        for name, samples in setup.samples.items():
            with (
                recorded(samples, "rebuilds"),
                application(setup.host.directory) as project,
                started(setup, name) as builder,
            ):
                cold, first = timed(builder.command(project))
                change_one_file(project)
                changed, second = timed(builder.command(project))
                unchanged, third = timed(builder.command(project))
                if first == second or second != third:
                    raise RuntimeError(f"the image IDs do not follow the source: {first}, {second}, {third}")
                for title, seconds in ((COLD, cold), (CHANGED, changed), (UNCHANGED, unchanged)):
                    samples.add(title, seconds)


def steps(setup: Setup) -> None:
    """Measures the milliseconds that each further step adds to a build."""
    for _ in range(setup.runs):
        for name, samples in setup.samples.items():
            with recorded(samples, "steps"), started(setup, name) as builder:
                few, many = (build_steps(setup, builder, count) for count in (FEW_STEPS, setup.steps))
                samples.add(STEP, 1000 * (many - few) / (setup.steps - FEW_STEPS))


def deploy(setup: Setup) -> None:
    """Times the deployment of a stack that is built and running already."""
    cluster, samples = setup.host.cluster.base, setup.samples[SHOAL]
    with application(setup.host.directory) as project, started(setup, SHOAL) as builder:
        command = (*builder.client, "stack", "deploy", "-c", str(project / "compose.yaml"), "shop")
        run(*command)
        tasks = cluster.running("shop_app")
        for _ in range(setup.runs):
            seconds, _ = timed(command)
            if not tasks or cluster.running("shop_app") != tasks:
                raise RuntimeError("the task did not keep running during an unchanged deployment")
            samples.add(DEPLOY, seconds)


def files(setup: Setup) -> None:
    """Builds contexts of many small files."""
    for title, count in sizes(setup.files, "files").items():
        with context(setup.host.directory, COPY_ALL) as directory:
            write_files(directory / "files", count, 1000)
            copy_context(setup, title, directory)


def large(setup: Setup) -> None:
    """Builds contexts of one large file."""
    for title, megabytes in sizes(setup.context_mb, "MB").items():
        with context(setup.host.directory, COPY_ALL) as directory:
            write_random(directory / "random", megabytes)
            copy_context(setup, title, directory)


def sizes(largest: int, unit: str) -> dict[str, int]:
    """Returns the small and the large size of a context, by title."""
    return {f"{size:,} {unit}": size for size in (largest // SCALE, largest)}


@contextlib.contextmanager
def started(setup: Setup, name: str) -> Iterator[Builder]:
    """Provides a new builder that has run one unrelated step, so that lazy initialization is not timed."""
    with BUILDERS[name](setup.host) as builder:
        build_steps(setup, builder, 1)
        # A builder's fsync would otherwise wait for the benchmark's own writes.
        os.sync()
        yield builder


def build_steps(setup: Setup, builder: Builder, count: int) -> float:
    """Returns the seconds for a build of trivial steps."""
    with context(setup.host.directory, trivial_steps(count)) as directory:
        return timed(builder.command(directory))[0]


def copy_context(setup: Setup, title: str, directory: Path) -> None:
    """Times cold builds with Shoal, and samples the private memory of daemon and client every 10 ms."""
    samples, null = setup.samples[SHOAL], subprocess.DEVNULL
    for _ in range(setup.runs):
        with started(setup, SHOAL) as builder, tempfile.TemporaryFile("w+") as errors:
            command, daemon = builder.command(directory), setup.host.cluster.base.daemon("m1")
            before = daemon_peak = memory_mib(daemon)[0]
            client_peak, start = 0.0, time.monotonic()
            with subprocess.Popen(command, stdin=null, stdout=null, stderr=errors) as client:
                try:
                    while client.poll() is None:
                        if time.monotonic() - start > TIMEOUT:
                            raise TimeoutError(f"the build of {title} took over {TIMEOUT} s")
                        daemon_peak = max(daemon_peak, private_mib(daemon))
                        client_peak = max(client_peak, private_mib(client.pid))
                        time.sleep(0.01)
                finally:
                    client.kill()
            if client.returncode:
                errors.seek(0)
                raise CallFailed(f"the build of {title}: {errors.read().strip()}")
            samples.add(f"{title}: seconds", time.monotonic() - start)
            samples.add(f"{title}: daemon", daemon_peak - before)
            samples.add(f"{title}: client", client_peak)


def private_mib(pid: int) -> float:
    """Returns the private memory of a process, or 0 if it has exited."""
    try:
        return float(memory_mib(pid)[0])
    except (FileNotFoundError, ProcessLookupError, KeyError):
        return 0.0


MEASURES: dict[str, Callable[[Setup], None]] = {
    "rebuilds": rebuilds,
    "steps": steps,
    "deploy": deploy,
    "files": files,
    "large": large,
}
