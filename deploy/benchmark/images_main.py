"""Benchmarks image distribution and the registry, and prints the tables. Started by deploy/bench --images."""

import argparse
import os
import shutil
import sys
import tempfile
from pathlib import Path

from cluster import NameTaken
from harness import MB, arguments, pack_image, publish, write_random
from images_cluster import ImageCluster, run
from images_measures import IMAGE, MEASURES, MEMORY, REGISTRIES, SOURCES, Setup
from main import FAILURES
from report import facts, figure, with_spread
from samples import Samples

# Each numeric option with its default and its minimum.
NUMBERS = {"runs": (3, 1), "nodes": (10, 2), "mbit": (200, 1), "image-mb": (200, 1), "blob-mb": (2000, 1)}


def build_image(setup: Setup, given: argparse.Namespace) -> None:
    """Packs busybox and one layer of incompressible data, as an archive and as a directory."""
    data = setup.directory / "data"
    data.mkdir()
    write_random(data / "random", given.image_mb)
    pack_image(given, setup.archive, IMAGE, data)
    shutil.rmtree(data)
    setup.layout.mkdir()
    run("tar", "-xf", str(setup.archive), "-C", str(setup.layout))


def comparison(samples: Samples, title: str, first: str, second: str) -> str:
    """Returns a row with two medians and the ratio of the second to the first."""
    medians = [samples.median(name) for name in (first, second)]
    ratio = figure(medians[1] / medians[0]) if all(medians) else ""
    cells = (with_spread(samples, name, samples.median(name)) for name in (first, second))
    return f"| {title} | {' | '.join(cells)} | {ratio} |"


def report(samples: Samples, given: argparse.Namespace, loads: list[tuple[str, float]]) -> list[str]:
    """Returns the results as lines of Markdown."""
    lines, rule = ["# Image benchmark", "", *facts(loads, given.repository)], "| --- | ---: | ---: | ---: |"
    if "distribute" in given.only:
        title = f"Seconds until a {given.image_mb} MB image runs, {given.mbit} Mbit/s links"
        lines += ["", f"| {title} | 1 node | {given.nodes} nodes | Ratio |", rule]
        lines += [comparison(samples, name, f"{name}: 1", f"{name}: {given.nodes}") for name in SOURCES]
        lines += ["", "Goal: a ratio under 3 for 10 nodes, unless every node pulls."]
    if "registry" in given.only:
        ours, peer = REGISTRIES
        lines += ["", f"| Seconds for {given.image_mb} MB with skopeo | {ours} | {peer} | Ratio |", rule]
        lines += [comparison(samples, op, f"{op}: {ours}", f"{op}: {peer}") for op in ("push", "pull")]
        lines += ["", "Goal: a ratio of at least 1."]
    if (growth := samples.median(MEMORY)) is not None:
        result = f"A push of {given.blob_mb} MB adds {with_spread(samples, MEMORY, growth)} MiB"
        lines += ["", f"{result} to the daemon's private memory. Goal: under 32 MiB for 2 GB."]
    return lines


def main() -> None:
    given, samples = arguments("images", NUMBERS, MEASURES), Samples("images")
    with tempfile.TemporaryDirectory(prefix="shoal-bench-") as scratch:
        directory = Path(scratch)
        archive = directory / "app.tar"
        try:
            cluster = ImageCluster(given.program)
        except NameTaken as error:
            sys.exit(f"bench: {error}")
        setup = Setup(cluster, samples, directory, archive, given.nodes, given.mbit, given.blob_mb * MB)
        build_image(setup, given)
        loads = [("before", os.getloadavg()[0])]
        for name in given.only:
            try:
                for _ in range(given.runs):
                    MEASURES[name](setup)
            except FAILURES as error:
                samples.fail(name, str(error) or type(error).__name__)
        loads.append(("after", os.getloadavg()[0]))
    publish(report(samples, given, loads), samples.failures, given.output)


if __name__ == "__main__":
    main()
