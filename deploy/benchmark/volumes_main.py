"""Benchmarks snapshots and moves of volumes. Started by bench --volumes."""

import os
import sys
import tempfile
from pathlib import Path

from builds_contexts import write_files
from cluster import NameTaken
from harness import arguments, comparison, publish, recorded, unwind_on_signals
from images_cluster import ImageCluster, run
from report import facts
from samples import Samples
from volumes_database import Database
from volumes_measures import DOWNTIME, FIRST, LATER, MEMORY, PAUSE, memory_growth, moves, snapshots

# The baseline and the goal of each measurement.
ROWS = {
    PAUSE: ("", "under 1"),
    FIRST: ("restic", "ratio 1.5"),
    LATER: ("restic", "ratio 1.5"),
    DOWNTIME: ("stop, export, import", "ratio 0.2"),
    MEMORY: ("", "under 64"),
}
FILE_BYTES = 1000


def main() -> None:
    numbers = {"runs": (3, 1), "database-mb": (1000, 16), "files": (1_000_000, 1)}
    given = arguments("volumes", numbers, ["database", "files"])
    # The size of the database in MB, and the number of small files next to it.
    workloads = {"database": (given.database_mb, 0), "files": (16, given.files)}
    unwind_on_signals()
    try:
        cluster = ImageCluster(given.program)
    except NameTaken as error:
        sys.exit(f"bench: {error}")
    loads = [("before", os.getloadavg()[0])]
    tables: list[str] = []
    failures: list[str] = []
    for name in given.only:
        megabytes, files = workloads[name]
        ours, baseline, database = Samples("shoal"), Samples("baseline"), Database(cluster)
        with (
            recorded(ours, name),
            # /tmp may be in memory, and Shoal's data is on the disk of /var.
            tempfile.TemporaryDirectory(prefix="shoal-bench-", dir="/var/tmp") as scratch,
            cluster.started(1),
        ):
            # A node that waits for the saturated disk must not lose its task.
            cluster.cli("swarm", "update", "--dispatcher-heartbeat=30s")
            # An automatic snapshot would start while the data is written, and be taken for the first.
            cluster.cli("swarm", "update", "--volume-backup=off")
            run(f"{given.repository}/deploy/example/make-database", "postgres", f"{scratch}/image.tar")
            cluster.cli("image", "load", "-q", "-i", f"{scratch}/image.tar")
            database.create(megabytes)
            write_files(database.directory() / "files", files, FILE_BYTES)
            os.sync()
            with memory_growth(cluster, ours):
                snapshots(database, ours, baseline, Path(scratch), given.runs)
                moves(database, ours, baseline, given.runs)
        title = f"## A busy database of {megabytes:,} MB" + (f", and {files:,} small files" if files else "")
        tables += ["", title, "", *comparison(ROWS, ours, baseline)]
        failures += ours.failures
    loads.append(("after", os.getloadavg()[0]))
    setup = [
        f"- Shoal: {given.program}",
        f"- {run('restic', 'version').strip()}",
        f"- File system: {run('findmnt', '-no', 'FSTYPE', '--target', '/var/lib').strip()}",
    ]
    lines = ["# Volume benchmark", "", *facts(loads, given.repository), *setup, *tables]
    publish(lines, failures, given.output)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("bench: interrupted")
