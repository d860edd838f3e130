"""Runs Shoal on real DRBD in two guests. `deploy/check vm replication` starts it.

usage: main.py DIRECTORY BINARY SUITE...
"""

import sys
import tempfile
from pathlib import Path

import applications
import faults
import pgbench
from cluster import Cluster
from guest import create_networks

SUITES = {
    "short": lambda cluster: faults.run(cluster, faults.SHORT),
    "faults": lambda cluster: faults.run(cluster, faults.ALL),
    "shop": lambda cluster: applications.run(cluster, applications.Shop),
    "wordpress": lambda cluster: applications.run(cluster, applications.WordPress),
    "pgbench": pgbench.run,
}


def main(work, binary, suites):
    create_networks()
    with tempfile.TemporaryDirectory(prefix="shoal-replication.") as scratch:
        cluster = Cluster(work, Path(scratch), binary)
        try:
            cluster.create()
            for suite in suites:
                SUITES[suite](cluster)
        except Exception:
            print(f"FAILED; the nodes' logs are in {work}")
            raise
        finally:
            cluster.destroy()


if __name__ == "__main__":
    if len(sys.argv) < 4 or not SUITES.keys() >= set(sys.argv[3:]):
        sys.exit(f"{__doc__}suites: {', '.join(SUITES)}")
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve(), sys.argv[3:])
