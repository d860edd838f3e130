"""The measurements of bench --rollouts."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from cluster import Cluster, wait
from harness import recorded
from rollouts_app import BROKEN
from rollouts_client import MESSAGE, Load, Traffic
from rollouts_stack import Stack, under_load
from samples import Samples

SUCCEEDED = "Good releases: succeeded"
DURATION = "Good releases: `stack deploy`, s"
REQUESTS = "Good releases: requests"
FAILED = "Good releases: failed requests and broken WebSockets"
CLOSES = "Good releases: WebSockets that a task closed cleanly"
BAD_RATE = "Bad release: requests per second"
BAD_FAILED = "Bad release: failed requests and broken WebSockets"
EXIT_CODE = "Bad release: exit code of `stack deploy`"
# A cookie keeps a visitor on the old version, so ordinary traffic reaches the bad one only every few seconds.
NEW_VISITORS = Traffic(rate=50, max_page_views=1)
LAST_RESPONSE = f"From the verdict to the bad version's last response, at {NEW_VISITORS.rate} requests/s, s"
POLL_SECONDS = 0.25


@dataclass(frozen=True)
class BadRelease:
    load: Load
    exit_code: int
    # The Unix times at which the update and the rollouts after it started, in order.
    rollout_starts: list[float]


def good_releases(
    cluster: Cluster, scratch: Path, samples: Samples, rate: int, releases: int, stacks: int
) -> list[Load]:
    """Divides the releases among stacks, each of which has its own visitors and releases without a pause."""
    loads: list[Load] = []
    interrupted = threading.Event()

    def release_repeatedly(index: int) -> None:
        name = f"good{index}"
        with recorded(samples, name), under_load(cluster, scratch, name, Traffic(rate)) as (stack, load):
            loads.append(load)
            for version in range(index + 1, releases + 1, stacks):
                if interrupted.is_set():
                    return
                with recorded(samples, f"{name}, version {version}"):
                    samples.add(DURATION, good_release(stack, load, str(version)))

    with ThreadPoolExecutor(stacks) as threads:
        try:
            list(threads.map(release_repeatedly, range(min(stacks, releases))))
        finally:
            interrupted.set()
    samples.add(SUCCEEDED, len(samples.by_name.get(DURATION, [])))
    samples.add(REQUESTS, sum(map(count_requests, loads)))
    samples.add(FAILED, sum(len(load.failures()) for load in loads))
    samples.add(CLOSES, sum(len(load.closes) for load in loads))
    return loads


def good_release(stack: Stack, load: Load, version: str) -> float:
    """Returns the seconds that the deployment takes. Fails unless visitors get the new version."""
    start = time.monotonic()
    if (deployed := stack.deploy(version)).returncode:
        raise RuntimeError(deployed.stderr)
    seconds = time.monotonic() - start
    wait(lambda: any(result.version == version for result in load.results), 10)
    return seconds


def bad_release(cluster: Cluster, scratch: Path, samples: Samples, rate: int) -> Load:
    """Measures how many requests a version that responds with 500 fails."""
    release = release_broken_version(cluster, scratch, Traffic(rate))
    load = release.load
    samples.add(BAD_RATE, (count_requests(load) - 1) / (load.results[-1].ended - load.results[0].ended))
    samples.add(BAD_FAILED, len(load.failures()))
    samples.add(EXIT_CODE, release.exit_code)
    return load


def verdict(cluster: Cluster, scratch: Path, samples: Samples) -> None:
    """Measures for how long such a version still responds after its rollback has started."""
    release = release_broken_version(cluster, scratch, NEW_VISITORS)
    if len(release.rollout_starts) < 2:
        raise RuntimeError("no rollback followed the update")
    last = max(result.ended for result in release.load.results if result.version == BROKEN)
    samples.add(LAST_RESPONSE, last - release.rollout_starts[1])


def release_broken_version(cluster: Cluster, scratch: Path, traffic: Traffic) -> BadRelease:
    starts = set()
    with under_load(cluster, scratch, "bad", traffic) as (stack, load), ThreadPoolExecutor() as threads:
        deployment = threads.submit(stack.deploy, BROKEN)
        # Polls, because the stack's rollback can replace the status of the service's own.
        while not deployment.done():
            time.sleep(POLL_SECONDS)
            if start := stack.rollout_start():
                starts.add(start)
    deployed = deployment.result()
    if not any(result.version == BROKEN for result in load.results):
        raise RuntimeError(f"no visitor reached the bad version: {deployed.stderr}")
    return BadRelease(load, deployed.returncode, sorted(starts))


def count_requests(load: Load) -> int:
    return sum(result.kind != MESSAGE for result in load.results)
