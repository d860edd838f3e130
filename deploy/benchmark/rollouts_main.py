"""Benchmarks what browsers see during good and bad releases. Started by bench --rollouts."""

import argparse
import contextlib
import os
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import rollouts_measures as measures
from cluster import Cluster, NameTaken
from harness import IsolatedCluster, arguments, cell, publish, recorded, row, unwind_on_signals
from images_cluster import run
from report import facts
from rollouts_app import START_SECONDS
from rollouts_client import Load
from rollouts_stack import REPLICAS
from samples import Samples

GOALS = {
    measures.SUCCEEDED: "all",
    measures.DURATION: "",
    measures.REQUESTS: "",
    measures.FAILED: "0",
    measures.CLOSES: "",
    measures.BAD_RATE: "",
    measures.BAD_FAILED: "under 30 at 5 requests/s",
    measures.EXIT_CODE: "1",
    measures.LAST_RESPONSE: "under 1",
}


@contextlib.contextmanager
def started(cluster: Cluster) -> Iterator[None]:
    """Provides a new cluster with the base image. Unlike `begin`, it keeps the default task history."""
    try:
        cluster.up()
        cluster.cli("image", "load", "-q", "-i", cluster.image, timeout=120)
        yield
    finally:
        cluster.down()


def measure(given: argparse.Namespace, scratch: Path, samples: Samples) -> dict[str, list[Load]]:
    image = scratch / "image.tar"
    cluster = IsolatedCluster(given.program, image)
    run(f"{given.repository}/deploy/example/make-python", str(image))
    loads: dict[str, list[Load]] = {"good": [], "bad": []}
    if "good" in given.only:
        with recorded(samples, "good"), started(cluster):
            size = (given.rate, given.releases, given.stacks)
            loads["good"] = measures.good_releases(cluster, scratch, samples, *size)
    for _ in range(given.runs if "bad" in given.only else 0):
        with recorded(samples, "bad"), started(cluster):
            loads["bad"].append(measures.bad_release(cluster, scratch, samples, given.rate))
    for _ in range(given.runs if "verdict" in given.only else 0):
        with recorded(samples, "verdict"), started(cluster):
            measures.verdict(cluster, scratch, samples)
    return loads


def results_table(samples: Samples) -> list[str]:
    rows = [row(title, value, goal) for title, goal in GOALS.items() if (value := cell(samples, title))]
    return ["", row("Measurement", "Shoal", "Goal"), row(*["---"] * 3), *rows]


def errors_table(loads: dict[str, list[Load]]) -> list[str]:
    counts = Counter(
        (name, failure.kind, failure.version or "none", str(failure.error))
        for name in loads
        for load in loads[name]
        for failure in load.failures()
    )
    rows = [row(*cells, str(count)) for cells, count in sorted(counts.items())]
    header = row("Release", "Request", "Responding version", "Error", "Count in all runs")
    return ["", header, row(*["---"] * 5), *rows] if rows else []


def main() -> None:
    numbers = {"releases": (100, 1), "stacks": (12, 1), "runs": (3, 1), "rate": (5, 1)}
    given = arguments("rollouts", numbers, ["good", "bad", "verdict"])
    unwind_on_signals()
    samples, before = Samples("Shoal"), os.getloadavg()[0]
    with tempfile.TemporaryDirectory(prefix="shoal-bench-") as scratch:
        loads = measure(given, Path(scratch), samples)
    setup = [
        *facts([("before", before), ("after", os.getloadavg()[0])], given.repository),
        f"- Shoal: {given.program}",
        f"- Each stack: {REPLICAS} replicas that start in {START_SECONDS} s, {given.rate} requests/s",
    ]
    if loads["good"]:
        setup.append(f"- Good releases: {given.releases}, of {len(loads['good'])} stacks in parallel")
    lines = ["# Rollout benchmark", "", *setup, *results_table(samples), *errors_table(loads)]
    publish(lines, samples.failures, given.output)


if __name__ == "__main__":
    try:
        main()
    except NameTaken as error:
        sys.exit(f"bench: {error}")
    except KeyboardInterrupt:
        sys.exit("bench: interrupted")
