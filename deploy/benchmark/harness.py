"""Options, a cluster, test data and output that the modes of `bench` share."""

import argparse
import contextlib
import json
import os
import signal
import sys
import time
from collections.abc import Collection, Iterator
from pathlib import Path

from cluster import Cluster
from images_cluster import run
from main import FAILURES
from report import figure, with_spread
from samples import Samples

MB = 1_000_000
MEDIANS = "Values are medians. In brackets: the range and the number of samples."


class IsolatedCluster(Cluster):
    """A cluster that leaves the host's network unchanged."""

    def __init__(self, program: str, image: Path) -> None:
        Cluster.__init__(self, program, str(image))

    def up(self, managers: int = 3, workers: int = 2) -> None:
        size = (f"--managers={managers}", f"--workers={workers}")
        Cluster.command(self, "up", "--name", self.name, "--no-host-link", *size, timeout=180)


def arguments(
    mode: str,
    numbers: dict[str, tuple[int, int]],
    measures: Collection[str],
    flags: Collection[str] = (),
    systems: Collection[str] = (),
) -> argparse.Namespace:
    """Parses the command line. `numbers` has each numeric option with its default and its minimum."""
    parser = argparse.ArgumentParser(prog=f"bench --{mode}", add_help=False)
    for internal in ("--program", "--base-layer", "--repository"):
        parser.add_argument(internal, required=True, help=argparse.SUPPRESS)
    parser.add_argument(f"--{mode}", action="store_true", help=argparse.SUPPRESS)
    for option, (default, _) in numbers.items():
        parser.add_argument(f"--{option}", type=int, default=default)
    for flag in flags:
        parser.add_argument(f"--{flag}", action="store_true")
    lists = {"only": ("benchmark", measures)} | ({"systems": ("system", systems)} if systems else {})
    for option, (_, known) in lists.items():
        parser.add_argument(f"--{option}", type=lambda text: text.split(","), default=list(known))
    parser.add_argument("--output")
    given = parser.parse_args()
    for option, (noun, known) in lists.items():
        if unknown := [name for name in getattr(given, option) if name not in known]:
            parser.error(f"unknown {noun} {', '.join(unknown)}: choose from {', '.join(known)}")
    for option, (_, minimum) in numbers.items():
        if (value := getattr(given, option.replace("-", "_"))) < minimum:
            parser.error(f"--{option} {value}: use {minimum} or more")
    return given


def unwind_on_signals() -> None:
    """Makes SIGTERM and SIGHUP unwind like Ctrl-C, which stops the daemons and removes their data."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)


@contextlib.contextmanager
def uninterrupted() -> Iterator[None]:
    """Defers Ctrl-C, SIGTERM and SIGHUP, so that a cleanup is not left half done."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGINT, signal.SIGTERM, signal.SIGHUP))
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


@contextlib.contextmanager
def cleanup_stack() -> Iterator[contextlib.ExitStack]:
    """Provides a stack that is unwound completely, even if another signal arrives."""
    stack = contextlib.ExitStack()
    try:
        yield stack
    finally:
        with uninterrupted():
            stack.close()


def write_random(path: Path, megabytes: int) -> None:
    """Writes a file of incompressible data."""
    with path.open("wb") as file:
        for _ in range(megabytes):
            file.write(os.urandom(MB))


def pack_image(
    given: argparse.Namespace, archive: Path, name: str, *layers: Path, command: Collection[str] = ()
) -> None:
    """Packs busybox and these directories into an OCI archive."""
    config = archive.with_suffix(".json")
    config.write_text(json.dumps({"Env": ["PATH=/bin"]} | ({"Cmd": list(command)} if command else {})))
    pack = f"{given.repository}/deploy/example/pack-oci"
    run(pack, str(archive), name, str(config), given.base_layer, *map(str, layers))


@contextlib.contextmanager
def recorded(samples: Samples, measure: str) -> Iterator[None]:
    """Records a failure, so that the other benchmarks still run."""
    try:
        yield
    except FAILURES as error:
        samples.fail(measure, str(error) or type(error).__name__)


def timed(command: tuple[str, ...]) -> tuple[float, str]:
    """Returns the seconds that a command takes, and its output."""
    start = time.monotonic()
    output = run(*command)
    return time.monotonic() - start, output.strip()


def row(*cells: str) -> str:
    return f"| {' | '.join(cells)} |"


def cell(samples: Samples, name: str) -> str:
    return str(with_spread(samples, name, samples.median(name)))


def comparison(rows: dict[str, tuple[str, str]], ours: Samples, baseline: Samples) -> list[str]:
    """Returns a table. `rows` has each measurement with the method of its baseline, and its goal."""
    lines = [row("Measurement", "Shoal", "Baseline", "Method", "Ratio", "Goal at 1 GB"), row(*["---"] * 6)]
    for title, (method, goal) in rows.items():
        value, other = ours.median(title), baseline.median(title)
        ratio = figure(value / other) if value and other else ""
        compared = cell(baseline, title) if method else ""
        lines.append(row(title, cell(ours, title), compared, method, ratio, goal))
    return lines


def publish(lines: list[str], failures: list[str], output: str | None, legend: str = MEDIANS) -> None:
    """Prints a report and writes it to `output`. Exits with an error if a benchmark failed."""
    lines = [*lines, "", legend]
    if failures:
        lines += ["", "Failed:", "", *(f"- {' '.join(failure.split())}" for failure in failures)]
    text = "\n".join(lines) + "\n"
    print(text, end="")
    if output:
        Path(output).write_text(text, encoding="utf-8")
    if failures:
        sys.exit("bench: some benchmarks failed; the report names them")
