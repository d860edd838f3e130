"""Times steps, and the CPU that the daemons spend on them."""

import contextlib
import os
import statistics
import time
from dataclasses import dataclass
from pathlib import Path

from cluster import wait
from commands_client import Client
from commands_steps import Step

# A read is not repeated once its samples have taken this long.
READ_BUDGET_SECONDS = 1
# The daemons count as idle below this share of a core, over this period.
IDLE_SHARE, IDLE_SECONDS = 0.15, 0.05
IDLE_TIMEOUT_SECONDS = 5


@dataclass(frozen=True)
class Timing:
    """Both in milliseconds."""

    wall: float
    cpu: float


class Stopwatch:
    def __init__(self, client: Client, daemons: list[int], runs: int) -> None:
        self.client, self.daemons, self.runs = client, daemons, runs

    def measure(self, step: Step) -> Timing:
        """Returns the medians of a read, or the one sample of a change."""
        samples, deadline = [self.sample(step)], time.monotonic() + READ_BUDGET_SECONDS
        repeats = step.is_read and step.is_timed and samples[0].wall < 1000 * READ_BUDGET_SECONDS
        while repeats and len(samples) < self.runs and time.monotonic() < deadline:
            samples.append(self.sample(step))
        return Timing(statistics.median(s.wall for s in samples), statistics.median(s.cpu for s in samples))

    def sample(self, step: Step) -> Timing:
        cpu, start = self.cpu_seconds(), time.monotonic()
        self.client.execute(step.text, step.variable)
        wall = time.monotonic() - start
        # What a change leaves to do in the background is its cost, not that of the next step.
        if not step.is_read:
            self.wait_until_idle(IDLE_TIMEOUT_SECONDS)
        return Timing(1000 * wall, 1000 * (self.cpu_seconds() - cpu))

    def wait_until_idle(self, timeout: float) -> None:
        def is_idle() -> bool:
            before = self.cpu_seconds()
            time.sleep(IDLE_SECONDS)
            return self.cpu_seconds() - before < IDLE_SHARE * IDLE_SECONDS

        with contextlib.suppress(TimeoutError):
            wait(is_idle, timeout, 0)

    def cpu_seconds(self) -> float:
        return sum(map(cpu_seconds, self.daemons))


def cpu_seconds(pid: int) -> float:
    """Returns the CPU time of a process and of its children that have exited, such as restic."""
    # proc(5): cutime and cstime. They count in ticks, which are too coarse for the process itself.
    children = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
    # The clock that clock_getcpuclockid(3) returns.
    return time.clock_gettime(~pid << 3 | 2) + sum(map(int, children)) / os.sysconf("SC_CLK_TCK")
