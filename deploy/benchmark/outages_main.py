"""Benchmarks what a client sees while nodes and links fail. Started by deploy/bench --outages."""

import argparse
import contextlib
import os
import sys
import tempfile
from pathlib import Path

import outages_measures as measures
from cluster import CallFailed, Cluster, NameTaken
from harness import IsolatedCluster, arguments, cell, pack_image, publish, recorded, row, unwind_on_signals
from images_cluster import run
from outages_client import RATE
from outages_measures import DISTURBANCE_SECONDS, DISTURBANCES, IMAGE, OUTAGES, Deployment, Fault
from report import facts
from samples import Samples
from swarm import Swarm

OTHERS = {
    "volume": measures.volume,
    "idle": measures.idle,
    "tasks": measures.tasks,
    "handover": measures.handover,
}
NO_IPVS = "Swarm was not measured: its published ports need IPVS, which this kernel lacks. Use --swarm-vm."


def has_ipvs() -> bool:
    # Fails if the kernel has no modules, even if IPVS is built in.
    with contextlib.suppress(CallFailed, FileNotFoundError):
        run("modprobe", "ip_vs")
    return Path("/proc/net/ip_vs").exists()


def measure(cluster: Cluster, samples: Samples, names: list[str], given: argparse.Namespace) -> None:
    try:
        for name in names * given.runs:
            with recorded(samples, name):
                cluster.begin()
                deployment = Deployment(cluster)
                if name in OUTAGES:
                    measures.traffic(deployment, samples, OUTAGES[name], given.seconds)
                elif name in DISTURBANCES:
                    measures.traffic(deployment, samples, DISTURBANCES[name], DISTURBANCE_SECONDS)
                else:
                    OTHERS[name](deployment, samples)
    finally:
        cluster.down()


def traffic_table(systems: list[Samples], faults: dict[str, Fault], result: str, caption: str) -> list[str]:
    columns = (measures.FAILED, measures.SLOW, result)
    rows = [
        row(title, f"{samples.system}, {path}", *cells)
        for title, _ in faults.values()
        for samples in systems
        for path in ("port", "route")
        if any(cells := [cell(samples, f"{title}, {path}: {column}") for column in columns])
    ]
    return ["", caption, "", row("Fault", "Through", *columns), row(*["---"] * 5), *rows] if rows else []


def tables(ours: Samples, swarm: Samples, seconds: int) -> list[str]:
    caption = f"{RATE} requests/s for {seconds} s. Goal: 2 s. A time near {seconds} s means no recovery."
    lines = traffic_table([ours, swarm], OUTAGES, measures.LAST, caption)
    caption = (
        f"{RATE} requests/s for {DISTURBANCE_SECONDS} s. Goal: all backends stay in use. "
        f"The port's round robin then reaches each every {measures.NODES / RATE} s."
    )
    lines += traffic_table([ours], DISTURBANCES, measures.UNUSED, caption)
    goals = {measures.RESTARTED: "0", **dict.fromkeys(measures.IDLE.values(), "0.5")}
    goals |= {measures.FULL_DAEMON: "2", measures.FULL_NODE: "", measures.HANDOVER: "5"}
    if rows := [row(title, value, goal) for title, goal in goals.items() if (value := cell(ours, title))]:
        lines += ["", row("Measurement", "Shoal", "Goal"), row(*["---"] * 3), *rows]
    return lines


def main() -> None:
    numbers = {"runs": (1, 1), "seconds": (20, 5)}
    given = arguments("outages", numbers, [*OUTAGES, *DISTURBANCES, *OTHERS], ("with-swarm", "swarm-vm"))
    compared = [name for name in given.only if name in OUTAGES]
    with_swarm = given.with_swarm or given.swarm_vm
    if with_swarm and not compared:
        sys.exit(f"bench: --only selects nothing for Swarm: choose from {', '.join(OUTAGES)}")
    unwind_on_signals()
    ours, swarm = Samples("Shoal"), Samples("Swarm")
    loads, notes = [("before", os.getloadavg()[0])], []
    # With --swarm-vm, this process runs in the guest, which has no Shoal.
    if not given.swarm_vm:
        notes.append(f"- Shoal: {given.program}")
        with tempfile.TemporaryDirectory(prefix="shoal-bench-") as scratch:
            image = Path(scratch, "image.tar")
            pack_image(given, image, IMAGE)
            measure(IsolatedCluster(given.program, image), ours, given.only, given)
    if with_swarm and has_ipvs():
        notes.append(f"- Swarm: {run('dockerd', '--version').strip()}")
        measure(Swarm(given.base_layer, IMAGE), swarm, compared, given)
    elif with_swarm:
        notes.append(f"- {NO_IPVS}")
    loads.append(("after", os.getloadavg()[0]))
    lines = ["# Outage benchmark", "", *facts(loads, given.repository), *notes]
    publish(lines + tables(ours, swarm, given.seconds), ours.failures + swarm.failures, given.output)


if __name__ == "__main__":
    try:
        main()
    except NameTaken as error:
        sys.exit(f"bench: {error}")
    except KeyboardInterrupt:
        sys.exit("bench: interrupted")
