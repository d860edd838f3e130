"""The table: our figures beside Swarm's."""

import datetime
import os
import platform
import shutil
import subprocess

# The title, the unit and the name of the samples.
ROWS = (
    ("deploy 1 task", "s", "deploy 1"),
    ("deploy 10 tasks", "s", "deploy 10"),
    ("deploy 50 tasks", "s", "deploy 50"),
    ("deploy 100 tasks", "s", "deploy 100"),
    ("scale 1 -> 50", "s", "scale"),
    ("rolling update of 10, 2 at a time: new tasks run", "s", "update: new tasks run"),
    ("the same: completed", "s", "update: completed"),
    ("leader killed -> calls answered", "s", "failover: calls answered"),
    ("the same -> a new service runs", "s", "failover: a new service runs"),
    ("worker killed with all it runs -> all replaced", "s", "worker killed: replaced"),
    ("worker cut off -> all replaced", "s", "worker cut off: replaced"),
    ("worker joins", "s", "join"),
    ("service ls, 20 services, of the leader", "ms", "service ls of the leader"),
    ("service ls, 20 services, of a follower", "ms", "service ls of the follower"),
    ("docker's API lists 100 services with 1,000 tasks", "ms", "API: list services"),
    ("docker service create returns after the task is stable", "ms", "API: create returns"),
    ("idle leader, private memory", "MiB", "idle leader private"),
    ("idle follower, private memory", "MiB", "idle follower private"),
    ("idle worker, private memory", "MiB", "idle worker private"),
    ("idle leader, resident", "MiB", "idle leader RSS"),
    ("idle follower, resident", "MiB", "idle follower RSS"),
    ("idle worker, resident", "MiB", "idle worker RSS"),
    ("idle leader, processor", "%", "idle leader CPU"),
    ("idle worker, processor", "%", "idle worker CPU"),
)


def table(ours, swarm, loads, repository):
    """The whole report in Markdown; `swarm` is None if Swarm was not measured."""
    lines = [f"# Benchmark of {datetime.datetime.now():%Y-%m-%d %H:%M}", "", *facts(loads, repository), "",
             "| medians | unit | Shoal | Docker Swarm | Swarm / Shoal |", "| --- | --- | ---: | ---: | ---: |"]
    for title, unit, name in ROWS:
        own, peer = ours.median(name), swarm.median(name) if swarm else None
        if own is None and peer is None:
            continue
        ratio = f"{peer / own:.1f}" if own and peer is not None else ""
        lines.append(f"| {title} | {unit} | {with_spread(ours, name, own)} | {with_spread(swarm, name, peer)} | {ratio} |")
    failures = ours.failures + (swarm.failures if swarm else [])
    lines += ["", "In brackets: smallest to largest, number of samples. Shoal is asked by starting its command line, "
              "some milliseconds a call, Swarm over its socket; both every 50 ms."]
    lines += ["", "Not measured to the end:", "", *(f"- {failure}" for failure in failures)] if failures else []
    return "\n".join(lines) + "\n"


def facts(loads, repository):
    """What the figures depend on besides the program."""
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        model = next((line.split(":", 1)[1].strip() for line in file if line.startswith("model name")), platform.machine())
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    load = ", ".join(f"{when} {value:.2f}" for when, value in loads)
    return [f"- machine: {os.cpu_count()} x {model}, {memory:.0f} GiB, Linux {platform.release()}",
            f"- commit: {commit(repository)}", f"- load average (1 minute): {load}"]


def commit(repository):
    """The commit that was built, marked if something was changed since."""
    if not shutil.which("git"):
        return "unknown (git is not installed)"
    done = subprocess.run(["git", "-C", repository, "describe", "--always", "--dirty", "--abbrev=12"],
                          capture_output=True, text=True, check=False)
    return done.stdout.strip() or "none (not a git clone)"


def with_spread(samples, name, median):
    if median is None:
        return ""
    low, high, count = samples.spread(name)
    return figure(median) + (f" [{figure(low)}..{figure(high)}, {count}]" if count > 1 else "")


def figure(value):
    """Three digits that say something."""
    if value is None:
        return ""
    return f"{value:.0f}" if abs(value) >= 100 else f"{value:.1f}" if abs(value) >= 10 else f"{value:.2f}"
