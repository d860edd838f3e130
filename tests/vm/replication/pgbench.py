"""Reports pgbench on a plain directory, a replicated volume and plain DRBD. Emulation distorts the ratios."""

import re

from databases import SEED
from drbd import MOUNT, Replica
from faults import VOLUME, Database
from guest import DATA

PG_CTL = f"setpriv --reuid postgres --regid postgres --clear-groups pg_ctl -t 300 -D {MOUNT}/postgres"


def measure(name, guest):
    """Runs the guest's own PostgreSQL on what is mounted."""
    guest.sh(f"{PG_CTL} -l /tmp/pgbench.log start; pgbench --initialize --quiet; sync")
    output = guest.sh(f"pgbench --client 4 --skip-some-updates --time 30; {PG_CTL} stop")
    rate = re.search(r"tps = (\d+)", output)[1]
    print(f"pgbench on {name}, emulated: {rate} transactions/s")


def measure_directory(name, guest, directory):
    guest.sh(f"cp -a {SEED}/postgres {directory}; mount --bind {directory} {MOUNT}")
    measure(name, guest)
    guest.sh(f"umount {MOUNT}")


def run(cluster):
    db = Database(cluster)
    db.load.stop()
    first, second = db.primary, db.standby
    measure_directory("a replicated volume", first, f"{DATA}/volumes/{VOLUME}/_data/")
    cluster.remove_stack("ledger")

    first.sh("shoal volume create plain")
    measure_directory("a plain volume", first, f"{DATA}/volumes/plain/_data/")

    primary, standby = Replica(first, second), Replica(second, first)
    for replica in (primary, standby):
        replica.create()
        replica.attach()
        replica.connect()
    primary.format(SEED)
    primary.promote(write_through=False)
    measure("plain DRBD", first)
    first.sh("(shoal system check || true) | grep 'drbd0 does not belong'")
    primary.demote()
    for guest in cluster.guests:
        guest.sh("drbdsetup down r0; losetup --detach-all")
