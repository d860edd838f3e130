"""Benchmarks log search, the access log and idle CPU. Started by bench --monitoring."""

import os
import sys
import tempfile
from pathlib import Path

from cluster import NameTaken
from harness import arguments, comparison, pack_image, publish, recorded, unwind_on_signals
from images_cluster import ImageCluster
from monitoring_measures import (
    CORPUS_MB,
    IDLE,
    IMAGE,
    REQUESTS,
    SEARCH,
    access_log,
    idle,
    search,
    write_corpus,
)
from report import facts
from samples import Samples
from volumes_measures import MEMORY

# The baseline and the goal of each measurement.
ROWS = {
    SEARCH: ("zstd and grep", "ratio under 2"),
    MEMORY: ("", "under 64"),
    REQUESTS: ("access-log=off", "ratio over 0.9"),
    **dict.fromkeys(IDLE.values(), ("", "under 0.5")),
}


def main() -> None:
    numbers = {"runs": (3, 1), "logs-mb": (1000, CORPUS_MB), "seconds": (5, 1)}
    given = arguments("monitoring", numbers, ["idle", "search", "requests"])
    unwind_on_signals()
    try:
        cluster = ImageCluster(given.program)
    except NameTaken as error:
        sys.exit(f"bench: {error}")
    loads = [("before", os.getloadavg()[0])]
    ours, baseline = Samples("shoal"), Samples("baseline")
    with tempfile.TemporaryDirectory(prefix="shoal-bench-") as scratch:
        layer, archive = Path(scratch, "layer"), Path(scratch, "image.tar")
        layer.mkdir()
        write_corpus(layer / "corpus")
        pack_image(given, archive, IMAGE, layer)
        for name in given.only:
            with recorded(ours, name), cluster.started(1):
                cluster.cli("image", "load", "-q", "-i", str(archive))
                if name == "idle":
                    idle(cluster, ours)
                elif name == "search":
                    search(cluster, ours, baseline, given.runs, given.logs_mb)
                else:
                    access_log(cluster, ours, baseline, given.runs, given.seconds)
    loads.append(("after", os.getloadavg()[0]))
    setup = [f"- Shoal: {given.program}", f"- Log output: {given.logs_mb // CORPUS_MB * CORPUS_MB:,} MB"]
    lines = ["# Monitoring benchmark", "", *facts(loads, given.repository), *setup, ""]
    publish([*lines, *comparison(ROWS, ours, baseline)], ours.failures, given.output)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("bench: interrupted")
