"""Benchmarks Shoal, Kubernetes and Nomad in turn, and prints the table. Started by bench --orchestrators."""

import argparse
import os
import shutil
import sys
import tempfile
from pathlib import Path

from harness import arguments, cell, publish, recorded, row, unwind_on_signals
from orchestrators_cluster import Orchestrator
from orchestrators_images import write_images
from orchestrators_kubernetes import Kubernetes
from orchestrators_measures import IDLE, LARGE, MEASURES, SCALED, Run
from orchestrators_nodes import become_switch
from orchestrators_nomad import Nomad
from orchestrators_shoal import Shoal
from report import facts, figure
from samples import Samples

SYSTEMS: dict[str, type[Orchestrator]] = {"shoal": Shoal, "kubernetes": Kubernetes, "nomad": Nomad}
# Each numeric option with its default and its minimum.
NUMBERS = {"runs": (3, 1), "budget": (20, 0), "replicas": (10, 2), "seconds": (20, 1)}


def measure(cluster: Orchestrator, samples: Samples, given: argparse.Namespace) -> None:
    run = Run(cluster, samples, given)
    try:
        for name in filter(given.only.__contains__, MEASURES):
            failures = len(samples.failures)
            with recorded(samples, name):
                if name != "start" and not cluster.nodes:
                    run.new_cluster()
                MEASURES[name](run)
            if len(samples.failures) > failures:
                for daemon, line in cluster.exited_daemons().items():
                    samples.fail(name, f"{daemon} exited: {line}")
                # The next measurement gets a new cluster.
                cluster.down()
    finally:
        cluster.down()


def titles(replicas: int) -> dict[str, tuple[str, str]]:
    """Returns the title and the unit of each row, by the name of its samples."""
    update, idle = f"Rolling update of {replicas}", f"Idle with {IDLE * replicas} replicas"
    return {
        "ready": ("Start a cluster, until it reports two ready workers", "s"),
        "first": ("Start a cluster, until a first container runs", "s"),
        "one": ("Deploy 1 replica", "s"),
        "deploy": (f"Deploy {replicas} replicas", "s"),
        "large": (f"Deploy {LARGE * replicas} replicas", "s"),
        "up": (f"Scale from {replicas} to {SCALED * replicas}", "s"),
        "down": (f"Scale from {SCALED * replicas} to {replicas}", "s"),
        "update": (f"{update}, default settings", "s"),
        "update returns": (f"{update}, default settings, until the command returns", "s"),
        "pairs": (f"{update}, 2 at a time", "s"),
        "pairs returns": (f"{update}, 2 at a time, until the command returns", "s"),
        "crash": ("A container is killed, until it runs again", "s"),
        "power-cut": ("A worker loses power, until its replicas run elsewhere", "s"),
        "pss": (f"{idle}: memory (PSS)", "MiB"),
        "anonymous": (f"{idle}: its anonymous part", "MiB"),
        "cpu": (f"{idle}: CPU, of one core", "%"),
    }


def table(results: list[Samples], replicas: int) -> list[str]:
    header = row("Measurement", "Unit", *(samples.system for samples in results), "Better peer / Shoal")
    lines = ["", header, row("---", "---", *["---:"] * (len(results) + 1))]
    for name, (title, unit) in titles(replicas).items():
        if medians := {each.system: each.median(name) for each in results if name in each.by_name}:
            ours = medians.pop("Shoal", None)
            ratio = figure(min(medians.values()) / ours) if ours and medians else ""
            lines.append(row(title, unit, *(cell(samples, name) for samples in results), ratio))
    return [*lines, "", "A ratio above 1 favors Shoal."]


def main() -> None:
    given = arguments("orchestrators", NUMBERS, MEASURES, ["no-power-cut"], SYSTEMS)
    if given.no_power_cut:
        given.only = [name for name in given.only if name != "power-cut"]
    unwind_on_signals()
    become_switch()
    results, loads, versions = [], [], []
    # /tmp may be in memory, and all three keep their data on the disk of /var.
    with tempfile.TemporaryDirectory(prefix="shoal-bench-", dir="/var/tmp") as scratch:
        shared = Path(scratch, "shared")
        shared.mkdir()
        write_images(given, shared)
        # A copy shares no pages with another Shoal on this machine, which would lower its PSS.
        shutil.copy(given.program, shared / "shoal")
        for system in map(SYSTEMS.__getitem__, dict.fromkeys(given.systems)):
            # A daemon's fsync would otherwise wait for earlier writes.
            os.sync()
            cluster, samples = system(Path(scratch)), Samples(system.__name__)
            loads.append((f"before {samples.system}", os.getloadavg()[0]))
            measure(cluster, samples, given)
            results.append(samples)
            versions.append(f"- {samples.system}: {cluster.versions}")
    lines = ["# Orchestrator benchmark", "", *facts(loads, given.repository), *versions]
    failures = [failure for samples in results for failure in samples.failures]
    publish(lines + table(results, given.replicas), failures, given.output)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("bench: interrupted")
