"""Benchmarks image distribution and the registry, and prints the tables. Started by deploy/bench --images."""

import argparse
import os
import shutil
import sys
import tempfile
from pathlib import Path

from cluster import NameTaken
from images_cluster import ImageCluster, run
from images_measures import IMAGE, MEASURES, MEMORY, REGISTRIES, SOURCES, Setup
from main import FAILURES
from report import facts, figure, with_spread
from samples import Samples

MB = 1_000_000
# Each numeric option with its default and its minimum.
NUMBERS = {"runs": (3, 1), "nodes": (10, 2), "mbit": (200, 1), "image-mb": (200, 1), "blob-mb": (2000, 1)}


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench --images", add_help=False)
    for internal in ("--program", "--base-layer", "--repository"):
        parser.add_argument(internal, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--images", action="store_true", help=argparse.SUPPRESS)
    for option, (default, _) in NUMBERS.items():
        parser.add_argument(f"--{option}", type=int, default=default)
    parser.add_argument("--only", type=lambda text: text.split(","), default=list(MEASURES))
    parser.add_argument("--output")
    given = parser.parse_args()
    if unknown := [name for name in given.only if name not in MEASURES]:
        parser.error(f"unknown benchmark {', '.join(unknown)}: choose from {', '.join(MEASURES)}")
    for option, (_, minimum) in NUMBERS.items():
        if (value := getattr(given, option.replace("-", "_"))) < minimum:
            parser.error(f"--{option} {value}: use {minimum} or more")
    return given


def build_image(setup: Setup, given: argparse.Namespace) -> None:
    """Packs busybox and one layer of incompressible data, as an archive and as a directory."""
    data, config = setup.directory / "data", setup.directory / "config"
    data.mkdir()
    with (data / "random").open("wb") as file:
        for _ in range(given.image_mb):
            file.write(os.urandom(MB))
    config.write_text('{"Env":["PATH=/bin"]}')
    pack = f"{given.repository}/deploy/example/pack-oci"
    run(pack, str(setup.archive), IMAGE, str(config), given.base_layer, str(data))
    shutil.rmtree(data)
    setup.layout.mkdir()
    run("tar", "-xf", str(setup.archive), "-C", str(setup.layout))


def comparison(samples: Samples, title: str, first: str, second: str) -> str:
    """Returns a row with two medians and the ratio of the second to the first."""
    medians = [samples.median(name) for name in (first, second)]
    ratio = figure(medians[1] / medians[0]) if all(medians) else ""
    cells = (with_spread(samples, name, samples.median(name)) for name in (first, second))
    return f"| {title} | {' | '.join(cells)} | {ratio} |"


def report(samples: Samples, given: argparse.Namespace, loads: list[tuple[str, float]]) -> str:
    """Returns the results in Markdown."""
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
    lines += ["", "Values are medians. In brackets: the range and the number of samples."]
    if samples.failures:
        lines += ["", "Failed:", "", *(f"- {failure}" for failure in samples.failures)]
    return "\n".join(lines) + "\n"


def main() -> None:
    given, samples = arguments(), Samples("images")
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
    text = report(samples, given, loads)
    print(text, end="")
    if given.output:
        Path(given.output).write_text(text, encoding="utf-8")
    if samples.failures:
        sys.exit("bench: some benchmarks failed; the report names them")


if __name__ == "__main__":
    main()
