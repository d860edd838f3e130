"""Snapshots and moves of a busy volume, and what an operator would do without them."""

import contextlib
import re
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import wait
from harness import timed
from images_cluster import TIMEOUT, ImageCluster, run
from measures import memory_mib
from samples import Samples
from volumes_database import ON_MANAGER, Database

PAUSE = "Pause, s"
FIRST = "First snapshot, s"
LATER = "Later snapshot, s"
DOWNTIME = "Downtime of a move, s"
MEMORY = "Growth of a daemon's private memory, MiB"
# Seconds of load before each later snapshot.
INTERVAL = 10
SECONDS_PER_UNIT = {"ms": 0.001, "s": 1, "m": 60}


def snapshots(database: Database, ours: Samples, baseline: Samples, scratch: Path, runs: int) -> None:
    """Alternates between a snapshot from m1 to w1, and restic from the live volume to a local repository."""
    cli = database.cluster.cli
    restic = ("env", "RESTIC_PASSWORD=bench", "restic", f"-r={scratch}/repo", f"--cache-dir={scratch}/cache")
    # Exit code 3 reports a file that vanished, such as a recycled WAL segment.
    backup = ("sh", "-c", '"$@" || [ $? = 3 ]', "sh", *restic, "backup", str(database.directory()))
    for title in [FIRST, *[LATER] * runs]:
        time.sleep(INTERVAL)
        start = time.monotonic()
        if title == FIRST:
            # A new policy starts with a snapshot. A long pause is a result here, not a failure.
            cli("volume", "update", "--backup=@yearly,max-pause=10m", "db")
            wait(lambda: cli("volume", "snapshot", "ls", "-q"), TIMEOUT, 0.3)
        else:
            cli("volume", "snapshot", "create", "db")
        ours.add(title, time.monotonic() - start)
        pause = cli("volume", "snapshot", "ls", "--format", "{{.Pause}}", "db").split()[0]
        parts = re.findall(r"([\d.]+)(ms|s|m)", pause)
        ours.add(PAUSE, sum(float(number) * SECONDS_PER_UNIT[unit] for number, unit in parts))
        creation = timed((*restic, "init"))[0] if title == FIRST else 0
        baseline.add(title, creation + timed(backup)[0])


def moves(database: Database, ours: Samples, baseline: Samples, runs: int) -> None:
    """Moves the volume to w1, and brings it back with an export and an import."""
    cluster = database.cluster
    for _ in range(runs):
        time.sleep(INTERVAL)
        ours.add(DOWNTIME, database.downtime(lambda: cluster.cli("volume", "move", "db", "w1")))
        wait(lambda: "db" not in cluster.cli("volume", "ls", "-q").split())
        remove_volumes(cluster, "m1")
        time.sleep(INTERVAL)
        baseline.add(DOWNTIME, database.downtime(lambda: export_and_import(cluster)))
        remove_volumes(cluster, "w1")
        database.unpin()


def export_and_import(cluster: ImageCluster) -> None:
    cli = cluster.cli
    cli("service", "scale", "--detach", "db=0")
    wait(lambda: "Running" not in cli("service", "ps", "--format", "{{.CurrentState}}", "db"), TIMEOUT)
    client = (cluster.base.program, "-H", f"unix://{cluster.base.run}/m1/shoal.sock")
    pipeline = '"$@" volume export --node w1 db | "$@" volume import --node m1 db'
    run("bash", "-o", "pipefail", "-c", pipeline, "bash", *client)
    cli("service", "leave-data", "db")
    cli("service", "update", "-q", f"--constraint-add={ON_MANAGER}", "--replicas=1", "db")


def remove_volumes(cluster: ImageCluster, node: str) -> None:
    for name in cluster.cli("volume", "ls", "-q", via=node).split():
        cluster.cli("volume", "rm", "--node", node, name)


@contextlib.contextmanager
def memory_growth(cluster: ImageCluster, samples: Samples) -> Iterator[None]:
    """Samples both daemons every 100 ms, and records the larger peak growth."""
    before = {pid: memory_mib(pid)[0] for pid in map(cluster.base.daemon, ("m1", "w1"))}
    done = threading.Event()

    def watch() -> float:
        peak = 0.0
        while not done.wait(0.1):
            peak = max(peak, *(memory_mib(pid)[0] - start for pid, start in before.items()))
        return peak

    with ThreadPoolExecutor(1) as pool:
        growth = pool.submit(watch)
        try:
            yield
        finally:
            done.set()
            samples.add(MEMORY, growth.result())
