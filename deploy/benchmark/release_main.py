"""Benchmarks the release of one changed source file on Shoal and on Swarm. Started by bench --release."""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from builds_builders import BASE, Host
from builds_contexts import context, write_files
from cluster import CallFailed, NameTaken
from harness import arguments, cell, pack_image, publish, recorded, row, unwind_on_signals
from images_cluster import ImageCluster, run
from release_clusters import PORT, Target, shoal, swarm
from report import facts, figure
from samples import Samples

CLUSTERS = {"shoal": shoal, "swarm": swarm}
SERVED = "Three nodes serve the new code"
RETURNED = "The last command returns"
# The goal for the ratio of Shoal's time to Swarm's.
GOAL = 1 / 5
DOCKERFILE = f"""\
FROM {BASE}
WORKDIR /app
COPY vendor vendor
RUN mkdir www && tar -czf www/vendor.tgz vendor
COPY src src
RUN cat src/*/* | gzip >www/app.gz && cp src/version www/
CMD ["httpd", "-f", "-p", "{PORT}", "-h", "www"]
"""


def release(target: Target, project: Path, version: int) -> dict[str, float]:
    """Changes a file and deploys the project. Returns the seconds of each measurement."""
    script = str(Path(__file__).with_name("release_probe.py"))
    addresses = [f"{address}:{PORT}" for address in target.addresses]
    command = [*target.enter, sys.executable, "-B", script, str(version), *addresses]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as probe:
        try:
            if not (probe.stdout and probe.stdout.readline()):
                raise CallFailed("the probe did not start")
            start = time.monotonic()
            (project / "src/version").write_text(str(version))
            target.deploy(version)
            returned = time.monotonic()
            if not (served := probe.stdout.readline()):
                raise CallFailed(f"not all nodes serve version {version}")
            return {SERVED: float(served) - start, RETURNED: returned - start}
        finally:
            probe.kill()


def measure(name: str, host: Host, samples: Samples, runs: int) -> None:
    with context(host.directory, DOCKERFILE) as project, CLUSTERS[name](host, project) as target:
        write_files(project / "vendor", 500, 4000)
        write_files(project / "src", 100, 4000)
        release(target, project, 0)
        for version in range(1, runs + 1):
            # A daemon's fsync would otherwise wait for earlier writes.
            os.sync()
            for title, seconds in release(target, project, version).items():
                samples.add(title, seconds)


def table(samples: dict[str, Samples]) -> list[str]:
    lines = ["", row("Measurement", "Shoal, s", "Swarm, s", "Ratio", "Goal"), row("---", *["---:"] * 4)]
    for title, goal in ((SERVED, figure(GOAL)), (RETURNED, "")):
        ours, theirs = (column.median(title) for column in samples.values())
        ratio = figure(ours / theirs) if ours and theirs else ""
        lines.append(row(title, *(cell(column, title) for column in samples.values()), ratio, goal))
    return lines


def main() -> None:
    given = arguments("release", {"runs": (3, 1)}, CLUSTERS)
    samples = {name: Samples(name) for name in CLUSTERS}
    unwind_on_signals()
    try:
        cluster = ImageCluster(given.program)
    except NameTaken as error:
        sys.exit(f"bench: {error}")
    loads = [("before", os.getloadavg()[0])]
    # /tmp may be in memory, and Shoal's data is on the disk of /var.
    with tempfile.TemporaryDirectory(prefix="shoal-bench-", dir="/var/tmp") as scratch:
        host = Host(cluster, Path(scratch))
        pack_image(given, host.oci_archive, BASE)
        run("tar", "-cf", str(host.rootfs_archive), "-C", given.base_layer, ".")
        for name in given.only:
            with recorded(samples[name], "release"):
                measure(name, host, samples[name], given.runs)
    loads.append(("after", os.getloadavg()[0]))
    versions = [f"- Shoal: {given.program}", f"- Swarm: {run('dockerd', '--version').strip()}"]
    lines = ["# Release benchmark", "", *facts(loads, given.repository), *versions, *table(samples)]
    publish(lines, [failure for column in samples.values() for failure in column.failures], given.output)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("bench: interrupted")
