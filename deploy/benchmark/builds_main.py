"""Benchmarks image builds, and prints the tables. Started by deploy/bench --builds."""

import argparse
import os
import sys
import tempfile
from pathlib import Path

from builds_builders import BASE, BUILDERS, SHOAL, Host
from builds_measures import (
    CHANGED,
    COLD,
    DEPLOY,
    FEW_STEPS,
    MEASURES,
    SCALE,
    STEP,
    UNCHANGED,
    Setup,
    sizes,
)
from cluster import NameTaken
from harness import arguments, cell, pack_image, publish, recorded, row, unwind_on_signals
from images_cluster import ImageCluster, run
from report import facts, figure
from samples import Samples

# Each numeric option with its default and its minimum.
NUMBERS = {
    "runs": (3, 1),
    "steps": (12, FEW_STEPS + 1),
    "files": (100_000, SCALE),
    "context-mb": (2000, SCALE),
}
# The rows that compare builders, each with its unit and its goal.
COMPARISONS = {
    COLD: ("s", "Fastest"),
    CHANGED: ("s", "Fastest"),
    UNCHANGED: ("s", "Fastest"),
    STEP: ("ms", "Under 50 ms"),
    DEPLOY: ("s", "Under 1 s"),
}


def builder_table(samples: dict[str, Samples]) -> list[str]:
    """Returns the table with a column per builder, or nothing without samples."""
    rows = []
    for title, (unit, goal) in COMPARISONS.items():
        cells = [cell(column, title) for column in samples.values()]
        if any(cells):
            rows.append(row(title, unit, *cells, goal))
    header = row("Measurement", "Unit", *samples, "Goal for Shoal")
    return ["", header, row("---", "---", *("---:" for _ in samples), "---"), *rows] if rows else []


def context_table(samples: Samples, given: argparse.Namespace) -> list[str]:
    """Returns the table of Shoal's large contexts, or nothing without samples."""
    rows = []
    for pair in (sizes(given.files, "files"), sizes(given.context_mb, "MB")):
        smaller = None
        for title in pair:
            if (seconds := samples.median(f"{title}: seconds")) is not None:
                time, *memory = (cell(samples, f"{title}: {of}") for of in ("seconds", "daemon", "client"))
                rows.append(row(title, time, figure(seconds / smaller) if smaller else "", *memory))
            smaller = seconds
    header = row("Context", "Seconds", "Ratio to the row above", "Daemon, added MiB", "Client, MiB")
    goals = f"Goals: linear time (a ratio of about {SCALE} or less), and under 64 MiB of private memory each."
    return ["", header, row("---", *["---:"] * 4), *rows, "", goals] if rows else []


def main() -> None:
    given, samples = arguments("builds", NUMBERS, MEASURES), {name: Samples(name) for name in BUILDERS}
    unwind_on_signals()
    try:
        cluster = ImageCluster(given.program)
    except NameTaken as error:
        sys.exit(f"bench: {error}")
    # /tmp may be in memory, and Shoal's data is on the disk of /var.
    with tempfile.TemporaryDirectory(prefix="shoal-bench-", dir="/var/tmp") as scratch:
        host = Host(cluster, Path(scratch))
        pack_image(given, host.oci_archive, BASE)
        run("tar", "-cf", str(host.rootfs_archive), "-C", given.base_layer, ".")
        setup = Setup(host, samples, given.runs, given.steps, given.files, given.context_mb)
        loads = [("before", os.getloadavg()[0])]
        for name in given.only:
            with recorded(samples[SHOAL], name):
                MEASURES[name](setup)
        loads.append(("after", os.getloadavg()[0]))
    lines = ["# Build benchmark", "", *facts(loads, given.repository)]
    lines += builder_table(samples) + context_table(samples[SHOAL], given)
    publish(lines, [failure for column in samples.values() for failure in column.failures], given.output)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("bench: interrupted")
