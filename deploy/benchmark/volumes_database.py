"""PostgreSQL under pgbench, as the service `db` with the volume `db`."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from cluster import wait
from images_cluster import TIMEOUT, ImageCluster

# The size of pgbench's tables and indexes for each unit of its scale factor.
SCALE_MB = 15.7
ON_MANAGER = "node.hostname==m1"
# The load runs in the task, so it follows a move and resumes as soon as the server accepts connections.
COMMAND = """
while :; do
  [ ! -e /data/busy ] || pgbench --no-vacuum --rate 100 --time 86400 >/dev/null 2>&1
  usleep 50000
done &
exec serve
"""


@dataclass(frozen=True)
class Database:
    cluster: ImageCluster

    def create(self, megabytes: int) -> None:
        """Fills a new database on m1, and starts the load."""
        cli = self.cluster.cli
        cli(
            *("service", "create", "-q", "--name=db", "--mount=source=db,target=/data"),
            *(f"--constraint={ON_MANAGER}", "--stop-grace-period=10m", "--update-monitor=100ms"),
            *("example-postgres:1", "sh", "-c", COMMAND),
        )
        wait(lambda: self.sql("select 1"), poll=0.5)
        scale = max(1, round(megabytes / SCALE_MB))
        cli("exec", "db", "pgbench", "--initialize", "--quiet", f"--scale={scale}")
        self.sql("checkpoint")
        (self.directory() / "busy").touch()
        self.unpin()

    def directory(self) -> Path:
        """Returns the volume's data directory on m1."""
        return Path(self.cluster.cli("volume", "inspect", "--format", "{{.Mountpoint}}", "db").strip())

    def unpin(self) -> None:
        """Allows the service to leave m1."""
        self.cluster.cli("service", "update", "-q", f"--constraint-rm={ON_MANAGER}", "db")
        self.await_transaction()

    def sql(self, query: str) -> str:
        return self.cluster.cli("exec", "db", "psql", "-Atc", query).strip()

    def await_transaction(self) -> None:
        query = f"select 1 from pgbench_history where mtime > to_timestamp({time.time()}) limit 1"
        wait(lambda: self.sql(query), TIMEOUT, 0.5)

    def downtime(self, action: Callable[[], object]) -> float:
        """Returns the longest time between two transactions during an action, in seconds."""
        start = time.time()
        self.await_transaction()
        action()
        self.await_transaction()
        recent = f"pgbench_history where mtime > to_timestamp({start})"
        gaps = f"select mtime - lag(mtime) over (order by mtime) as gap from {recent}"
        return float(self.sql(f"select extract(epoch from max(gap)) from ({gaps}) as gaps"))
