"""Times commands, API routes and dashboard pages at two cluster sizes. Started by bench --commands."""

import argparse
import math
import os
import sys
import tempfile
from pathlib import Path

from commands_client import Client
from commands_measures import Stopwatch, Timing
from commands_population import populate
from commands_steps import Step, read_steps, untimed_commands, untimed_routes
from harness import arguments, cleanup_stack, publish, recorded, row, unwind_on_signals
from images_cluster import ImageCluster
from isolation import in_network
from report import facts, figure
from samples import Samples

# Each numeric option with its default and its minimum.
NUMBERS = {"size": (20, 2), "runs": (3, 1)}
FACTOR = 10
NODES = ("m1", "w1", "w2")
DAEMON_OPTIONS = (
    "--metrics-addr=127.0.0.1",
    "--disk-pressure-threshold=100",
    "--image-gc-high-threshold=100",
)
LEGEND = """\
Times are in milliseconds: medians for reads, and one sample for changes. CPU is that of all daemons.
Growth is the ratio of the two sizes. Steps are sorted by the greater of wall and CPU time in the larger
cluster, or by CPU time alone if they wait for a timer."""
# A step that failed has no timing.
Timings = dict[Step, Timing]


def measure(steps: list[Step], size: int, log: Samples, given: argparse.Namespace) -> Timings:
    timings: Timings = {}
    cluster = ImageCluster(given.program, f"b{os.getpid()}")
    with recorded(log, "cluster"), cleanup_stack() as resources:
        directory = resources.enter_context(tempfile.TemporaryDirectory(prefix="shoal-bench-"))
        resources.enter_context(cluster.started(len(NODES) - 1, *DAEMON_OPTIONS))
        # From there, clients reach the nodes and nothing else.
        resources.enter_context(in_network(f"{cluster.base.run}/netns/m1"))
        client = Client(cluster.base, Path(directory))
        print(f"  {log.system}: populating", file=sys.stderr, flush=True)
        populate(client, given, size)
        if "dashboard" in given.only:
            with recorded(log, "shoal dashboard"):
                resources.enter_context(client.logged_in())
        stopwatch = Stopwatch(client, list(map(cluster.base.daemon, NODES)), given.runs)
        stopwatch.wait_until_idle(30)
        for step in steps:
            with recorded(log, f"`{step.text}`"):
                timings[step] = stopwatch.measure(step)
                log.add(step.text, timings[step].wall / 1000)
    return timings


def table(steps: list[Step], small: Timings, large: Timings, size: int) -> list[str]:
    def cost(step: Step) -> float:
        if step not in small or step not in large:
            return math.inf
        return max(large[step].cpu, 0 if step.has_timer else large[step].wall)

    def cells(step: Step, kind: str) -> list[str]:
        before, after = (getattr(timings.get(step), kind, None) for timings in (small, large))
        values = ["**failed**" if value is None else figure(value) for value in (before, after)]
        return [*values, figure(after / before) if before and after else ""]

    columns = [
        title
        for kind in ("Wall", "CPU")
        for title in (f"{kind}, {size}", f"{kind}, {FACTOR * size}", "Growth")
    ]
    lines = ["", row("Step", *columns, "Timer"), row("---", *["---:"] * len(columns), "---")]
    for step in sorted(steps, key=cost, reverse=True):
        timer = "yes" if step.has_timer else ""
        lines.append(row(f"`{step.text.split(' {')[0]}`", *cells(step, "wall"), *cells(step, "cpu"), timer))
    return lines


def gaps(steps: list[Step], reference: Path) -> list[str]:
    texts = [step.text for step in steps]
    lists = {
        "Commands": untimed_commands(reference, texts),
        "Supported routes": untimed_routes(reference, texts),
    }
    return [
        f"- {kind} not timed: {', '.join(f'`{name}`' for name in names)}" for kind, names in lists.items()
    ]


def main() -> None:
    sections = read_steps()
    given = arguments("commands", NUMBERS, sections)
    unwind_on_signals()
    steps = [step for name, section in sections.items() if name in given.only for step in section]
    loads = [("before", os.getloadavg()[0])]
    logs = {size: Samples(f"{size} services") for size in (given.size, FACTOR * given.size)}
    small, large = (measure(steps, size, log, given) for size, log in logs.items())
    loads.append(("after", os.getloadavg()[0]))
    timed = [step for step in steps if step.is_timed]
    lines = ["# Command benchmark", "", *facts(loads, given.repository), f"- Shoal: {given.program}"]
    lines += [
        *table(timed, small, large, given.size),
        "",
        *gaps(timed, Path(given.repository, "docs/reference")),
    ]
    publish(lines, [failure for log in logs.values() for failure in log.failures], given.output, LEGEND)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("bench: interrupted")
