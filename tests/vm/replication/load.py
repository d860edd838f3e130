"""Writes numbered rows to an application through either guest, and records which were acknowledged."""

import itertools
import threading
import time

from guest import eventually


class Load:
    def __init__(self, guests, write, pacing=0.5):
        """`write(guest, row)` raises OSError or AssertionError unless the row was acknowledged."""
        # The time of each row's acknowledgement.
        self.acknowledged = {}
        self._error = None
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, args=(guests, write, pacing), daemon=True)
        self._thread.start()

    def _run(self, guests, write, pacing):
        guests = itertools.cycle(guests)
        guest = next(guests)
        for row in itertools.count():
            try:
                assert guest.qemu, f"{guest.name} is off"
                write(guest, row)
                self.acknowledged[row] = time.monotonic()
            except (OSError, AssertionError) as error:
                guest, self._error = next(guests), error
            if self._stopping.wait(pacing):
                return

    def wait_for_writes(self, more=5, timeout=300):
        def check(count):
            assert len(self.acknowledged) >= count, f"no writes: {self._error!r}"

        eventually(check, len(self.acknowledged) + more, timeout=timeout)

    def longest_pause(self, since):
        times = [since, *(at for at in list(self.acknowledged.values()) if at > since)]
        return max((after - before for before, after in itertools.pairwise(times)), default=0)

    def stop(self):
        self._stopping.set()
        self._thread.join()
