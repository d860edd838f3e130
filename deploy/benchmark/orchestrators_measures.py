"""The measurements of bench --orchestrators, which are the same for every system."""

import argparse
import collections
import contextlib
import functools
import os
import re
import signal
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from time import monotonic

from cluster import CallFailed, wait
from harness import uninterrupted
from orchestrators_cluster import Orchestrator
from orchestrators_judge import Judge, Replica, pid_namespace
from orchestrators_nodes import TIMEOUT
from samples import Samples

POLL_SECONDS = 0.01
# Kubernetes alone waits 300 s before it evicts the pods of a lost node.
POWER_CUT_TIMEOUT = 420
# Multiples of --replicas.
IDLE, SCALED, LARGE = 3, 5, 10


class Run:
    """One system's cluster, and the one service that it should run."""

    def __init__(self, cluster: Orchestrator, samples: Samples, given: argparse.Namespace) -> None:
        self.cluster, self.samples, self.given = cluster, samples, given
        self.judge = Judge(cluster.cgroup.name)
        self.serial, self.count, self.version, self.in_pairs = 0, 0, 1, False

    @property
    def service(self) -> str:
        return f"web{self.serial}"

    def repetitions(self) -> Iterator[None]:
        """Yields up to --runs times, while one more repetition fits into --budget."""
        start = monotonic()
        for done in range(1, self.given.runs + 1):
            yield
            if (monotonic() - start) * (done + 1) / done > self.given.budget:
                return

    def timed(self, command: str) -> tuple[float, float]:
        """Returns the seconds until the judge sees the wanted replicas, and until the command returns."""
        # PIDs may have been reused since the last poll.
        self.judge.checked.clear()
        self.judge.replicas()
        seen = returned = None
        start, client = monotonic(), self.cluster.control.spawn(command, "client")
        while seen is None or returned is None:
            time.sleep(POLL_SECONDS)
            if seen is None and self.judge.sees(self.count, self.version):
                seen = monotonic() - start
            if returned is None and client.poll() is not None:
                returned = monotonic() - start
            if client.returncode:
                raise CallFailed(f"{command}: {self.cluster.control.log('client').read_text()[-500:]}")
            if monotonic() - start > TIMEOUT:
                raise TimeoutError(f"{command}: {len(self.judge.replicas())} replicas run after {TIMEOUT} s")
        return seen, returned

    def cpu_percent(self, seconds: float) -> float:
        start, before = monotonic(), self.cluster.cgroup.cpu_seconds()
        time.sleep(seconds)
        return 100 * (self.cluster.cgroup.cpu_seconds() - before) / (monotonic() - start)

    def quiesce(self) -> None:
        """Gives background work up to 8 s to finish, so that it does not slow the next measurement."""
        with contextlib.suppress(TimeoutError):
            wait(lambda: self.cpu_percent(0.4) < 30, 8, 0)

    def converge(self) -> None:
        wait(lambda: self.cluster.converged(self.service, self.count), 60, 0.3)
        self.quiesce()
        if not self.judge.sees(self.count, self.version):
            raise RuntimeError(f"{len(self.judge.replicas())} replicas run in a service of {self.count}")

    def clear(self) -> None:
        if self.count:
            self.count = 0
            self.timed(self.cluster.remove(self.service))
            self.quiesce()

    def create(self, count: int, in_pairs: bool = False) -> float:
        self.clear()
        self.serial, self.count, self.version, self.in_pairs = self.serial + 1, count, 1, in_pairs
        return self.timed(self.cluster.create(self.service, count, in_pairs))[0]

    def use_service(self, in_pairs: bool = False) -> None:
        """Provides a converged service of --replicas. That of the previous measurement is kept if it fits."""
        if (self.count, self.in_pairs) != (self.given.replicas, in_pairs):
            self.create(self.given.replicas, in_pairs)
        self.converge()

    def new_cluster(self) -> tuple[float, float]:
        """Returns the seconds until it is ready, and until a first container runs, which also warms it up."""
        self.cluster.prepare()
        self.count, start = 0, monotonic()
        self.cluster.start()
        ready = monotonic() - start
        self.create(1)
        return ready, monotonic() - start

    def wait_for_replacement(self, lost: set[Replica], timeout: float) -> None:
        sees = functools.partial(self.judge.sees, self.count, self.version)
        wait(lambda: sees() and lost.isdisjoint(self.judge.by_namespace.values()), timeout, POLL_SECONDS)


def start(run: Run) -> None:
    for _ in run.repetitions():
        ready, first = run.new_cluster()
        run.samples.add("ready", ready)
        run.samples.add("first", first)


def idle(run: Run) -> None:
    run.create(IDLE * run.given.replicas)
    # With the default, this covers Nomad's deployment, which ends 10 s after its tasks have started.
    time.sleep(run.given.seconds / 2)
    run.converge()
    run.samples.add("cpu", run.cpu_percent(run.given.seconds))
    # The replicas do not count, and neither do the nodes' init processes or our unshare and nsenter.
    excluded = {pid_namespace(os.getpid()), *run.judge.by_namespace}
    kibibytes: collections.Counter[str] = collections.Counter()
    for pid in run.cluster.cgroup.processes() - {node.init for node in run.cluster.nodes}:
        with contextlib.suppress(OSError):
            if pid_namespace(pid) not in excluded:
                usage = Path(f"/proc/{pid}/smaps_rollup").read_text()
                kibibytes.update({name: int(size) for name, size in re.findall(r"(\w+): +(\d+) kB", usage)})
    run.samples.add("pss", kibibytes["Pss"] / 1024)
    run.samples.add("anonymous", kibibytes["Pss_Anon"] / 1024)


def deploy(run: Run, **counts: int) -> None:
    for name, count in counts.items():
        run.clear()
        for _ in run.repetitions():
            run.samples.add(name, run.create(count))


def update(run: Run, name: str, in_pairs: bool) -> None:
    run.use_service(in_pairs)
    for _ in run.repetitions():
        run.converge()
        run.version = 3 - run.version
        seen, returned = run.timed(run.cluster.update(run.service, run.count, run.version))
        run.samples.add(name, seen)
        run.samples.add(f"{name} returns", returned)


def crash(run: Run) -> None:
    run.use_service()
    # Another replica each time, because restart delays grow with repeated failures.
    for victim, _ in zip(run.judge.replicas(), run.repetitions(), strict=False):
        run.converge()
        status = Path(f"/proc/{min(victim.servers)}/status").read_text()
        main_process, killed = int(re.findall(r"PPid:\s+(\d+)", status)[0]), monotonic()
        os.kill(main_process, signal.SIGKILL)
        run.wait_for_replacement({victim}, TIMEOUT)
        run.samples.add("crash", monotonic() - killed)


def scale(run: Run) -> None:
    # Nomad rejects scaling during a deployment, and the deployments of this service end without a wait.
    run.use_service(in_pairs=True)
    for _ in run.repetitions():
        for name, factor in (("up", SCALED), ("down", 1)):
            run.converge()
            run.count = factor * run.given.replicas
            run.samples.add(name, run.timed(run.cluster.scale(run.service, run.count))[0])


def power_cut(run: Run) -> None:
    run.use_service()
    replicas = run.judge.replicas()
    hosted = {node: {each for each in replicas if each.node == node.name} for node in run.cluster.workers}
    busiest, cut = max(hosted, key=lambda node: len(hosted[node])), monotonic()
    with uninterrupted():
        busiest.power.close()
    run.wait_for_replacement(hosted[busiest], POWER_CUT_TIMEOUT)
    run.samples.add("power-cut", monotonic() - cut)


# In the order in which they run. The power cut is last, because it leaves one worker.
MEASURES: dict[str, Callable[[Run], None]] = {
    "start": start,
    "idle": idle,
    "deploy": lambda run: deploy(run, one=1, deploy=run.given.replicas),
    "update": lambda run: update(run, "update", in_pairs=False),
    "crash": crash,
    "pairs": lambda run: update(run, "pairs", in_pairs=True),
    "scale": scale,
    "large": lambda run: deploy(run, large=LARGE * run.given.replicas),
    "power-cut": power_cut,
}
