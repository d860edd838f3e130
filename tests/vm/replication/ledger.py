"""The load on the databases, and the record of the rows that they acknowledged, kept outside the guests."""

import contextlib
import itertools
import socket
import threading
import time

from databases import DATABASES, ENTER_CGROUP
from guest import eventually

# Seconds between a writer's commits, which leaves the emulated CPU time for the test's commands.
PACING = 0.03


class Writer:
    """Commits one row after another to a database, until its first failure."""

    def __init__(self, database):
        self.database = database
        self.acknowledged = set()
        self._ids = itertools.count()
        self._connection = self._thread = self._last_reply = None

    def start(self, guest):
        self._connection = guest.spawn(f"{ENTER_CGROUP}; exec {self.database.client}")
        self._thread = threading.Thread(target=self._write, daemon=True)
        self._thread.start()

    def _write(self):
        with contextlib.suppress(OSError), self._connection.makefile() as replies:
            for row in self._ids:
                self._connection.sendall(f"{self.database.insert.format(row)}\n".encode())
                self._last_reply = replies.readline()
                if self._last_reply != "1\n":
                    return
                self.acknowledged.add(row)
                time.sleep(PACING)

    def stop(self):
        with contextlib.suppress(OSError):
            self._connection.shutdown(socket.SHUT_RDWR)
        self._thread.join()
        self._connection.close()

    def check_reached(self, count):
        if not self._thread.is_alive():
            raise RuntimeError(f"the client of {self.database.name} stopped after {self._last_reply!r}")
        assert len(self.acknowledged) >= count, f"{self.database.name} does not commit"


class Ledger:
    def __init__(self):
        self._writers = {database.name: Writer(database) for database in DATABASES}

    def start_load(self, guest):
        for writer in self._writers.values():
            writer.start(guest)
        self.wait_for_commits()

    def stop_load(self):
        for writer in self._writers.values():
            writer.stop()

    def wait_for_commits(self, more=20):
        for name, count in self.counts().items():
            eventually(self._writers[name].check_reached, count + more)

    def counts(self):
        return {name: len(writer.acknowledged) for name, writer in self._writers.items()}

    def count_lost_rows(self, guest):
        return {
            name: len(writer.acknowledged - writer.database.rows(guest))
            for name, writer in self._writers.items()
        }
