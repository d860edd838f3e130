"""Benchmarks Docker's clients on Shoal and on dockerd, and prints the table. Started by bench --engine."""

import argparse
import itertools
import os
import shutil
import sys
import tempfile
from pathlib import Path

from engine_measures import IMAGE, MEASURES, Setup
from harness import arguments, cell, publish, recorded, row, unwind_on_signals
from images_cluster import run
from isolation import Engine, isolated_dockerd, isolated_shoal
from report import facts, figure
from samples import Samples

# Each numeric option with its default and its minimum.
NUMBERS = {"runs": (5, 1), "services": (10, 1)}
# Runs that are not sampled, so that lazy initialization is not timed.
WARM_UP = 1
# The goal for the ratio of Shoal's time to dockerd's.
GOAL = 1 / 3


def measure(engine: Engine, samples: Samples, given: argparse.Namespace, rootfs_archive: Path) -> None:
    """Takes the samples of one engine, in milliseconds."""
    engine.import_image(rootfs_archive, IMAGE)
    setup = Setup(engine, WARM_UP + given.runs, given.services)
    for name in given.only:
        with recorded(samples, name):
            for seconds in itertools.islice(MEASURES[name](setup), WARM_UP, None):
                samples.add(name, 1000 * seconds)


def table(shoal: Samples, dockerd: Samples, given: argparse.Namespace) -> list[str]:
    titles = {
        "run": "`docker run --rm`",
        "restart": "`docker restart`",
        "compose": f"`docker compose up` of {given.services} services",
    }
    rows = []
    for name in given.only:
        ours, theirs = shoal.median(name), dockerd.median(name)
        ratio = figure(ours / theirs) if ours and theirs else ""
        rows.append(row(titles[name], cell(shoal, name), cell(dockerd, name), ratio, figure(GOAL)))
    header = row("Measurement", "Shoal, ms", "dockerd, ms", "Ratio", "Goal")
    return ["", header, row("---", *["---:"] * 4), *rows]


def versions(program: str) -> list[str]:
    return [
        f"- Shoal: {program}",
        f"- dockerd and the client: {run('dockerd', '--version').strip()}",
    ]


def main() -> None:
    given = arguments("engine", NUMBERS, MEASURES)
    if not shutil.which("docker-compose"):
        sys.exit("bench: --engine needs docker-compose: install micromamba, which fetches it")
    unwind_on_signals()
    shoal, dockerd = Samples("Shoal"), Samples("dockerd")
    loads = [("before", os.getloadavg()[0])]
    # /tmp may be in memory, and both daemons keep their data on the disk of /var.
    with tempfile.TemporaryDirectory(prefix="shoal-bench-", dir="/var/tmp") as directory:
        scratch = Path(directory)
        rootfs_archive = scratch / "rootfs.tar"
        run("tar", "-cf", str(rootfs_archive), "-C", given.base_layer, ".")
        daemons = ((shoal, isolated_shoal(scratch, given.program)), (dockerd, isolated_dockerd(scratch)))
        for samples, daemon in daemons:
            # A daemon's fsync would otherwise wait for earlier writes.
            os.sync()
            with recorded(samples, "daemon"), daemon as engine:
                measure(engine, samples, given, rootfs_archive)
    loads.append(("after", os.getloadavg()[0]))
    lines = ["# Engine benchmark", "", *facts(loads, given.repository), *versions(given.program)]
    publish(lines + table(shoal, dockerd, given), shoal.failures + dockerd.failures, given.output)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("bench: interrupted")
