"""Four databases on the replicated volume. Each holds a set of numbered rows."""

from dataclasses import dataclass

from drbd import MOUNT

CGROUP = "/sys/fs/cgroup/databases"
ENTER_CGROUP = f"echo 0 >{CGROUP}/cgroup.procs"
SERVER_PIDS = "/run/databases.pids"
# Empty databases, from make-image.
SEED = "/seed"
LOGS = "/tmp/*.log"


@dataclass(frozen=True)
class Database:
    name: str
    server: str | None
    # Runs the statements on its stdin.
    client: str
    # Exits with 0 if the database's files are intact.
    integrity_check: str
    create: str = "create table ledger (id integer primary key);"
    # These two print 1 on success. The SQL clients exit at the first error.
    ping: str = "select 1;"
    insert: str = "insert into ledger values ({}); select 1;"
    select: str = "select id from ledger;"

    def command(self, statement):
        return f"{self.client} <<<'{statement}'"

    def rows(self, guest):
        return {int(row) for row in guest.sh(self.command(self.select)).split()}


DATABASES = [
    Database(
        "postgres",
        server=f"setpriv --reuid postgres --regid postgres --clear-groups postgres -D {MOUNT}/postgres",
        client="psql --quiet --no-align --tuples-only --set ON_ERROR_STOP=1",
        integrity_check="pg_amcheck --install-missing --heapallindexed --parent-check postgres",
    ),
    Database(
        "mariadb",
        server=f"mariadbd --datadir={MOUNT}/mariadb",
        client="mariadb --batch --unbuffered --skip-column-names --skip-reconnect test",
        integrity_check="mariadb-check --extended test | grep -x 'test.ledger *OK'",
    ),
    Database(
        "sqlite",
        server=None,
        client=f"sqlite3 -bail {MOUNT}/sqlite/db",
        integrity_check=f"sqlite3 {MOUNT}/sqlite/db 'pragma integrity_check' | grep -x ok",
    ),
    Database(
        "redis",
        server=f"redis-server --bind 127.0.0.1 --dir {MOUNT}/redis --appendonly yes --appendfsync always",
        client="redis-cli",
        integrity_check=f"redis-check-aof {MOUNT}/redis/appendonlydir/appendonly.aof.manifest",
        create="",
        ping='eval "return 1" 0',
        insert="sadd ledger {}",
        select="smembers ledger",
    ),
]


def create_tables(guest):
    for database in DATABASES:
        guest.sh(database.command(database.create))


def start(guest):
    """Starts the servers, and waits for their crash recovery."""
    # The PID in a stale lock file may belong to another process by now.
    guest.sh(f"mkdir -p {CGROUP}; rm -f {MOUNT}/postgres/postmaster.pid")
    for database in DATABASES:
        if database.server:
            launch = f"env --default-signal setsid {database.server} &>/tmp/{database.name}.log &"
            guest.sh(f"{ENTER_CGROUP}; {launch} echo $! >>{SERVER_PIDS}")
    for database in DATABASES:
        guest.wait(f"{database.command(database.ping)} | grep -x 1")


def stop(guest):
    """Shuts the servers down gracefully. Their clients must have disconnected."""
    guest.sh(f"kill $(<{SERVER_PIDS})")
    wait_until_exited(guest)


def kill(guest):
    """Kills servers and clients. Those that wait for a frozen volume exit when it thaws."""
    guest.sh(f"echo 1 >{CGROUP}/cgroup.kill")


def wait_until_exited(guest):
    guest.wait(f"grep 'populated 0' {CGROUP}/cgroup.events; rm {SERVER_PIDS}")
