"""A primary and its standby under load, with the steps that Shoal's managers would order."""

import databases
from drbd import MOUNT, Replica
from ext4 import differences
from guest import concurrently
from ledger import Ledger

# InnoDB appends to its log buffer while that is being written with O_DIRECT. The copies of the log's last
# block can therefore differ after the last acknowledged record, until the next write.
INNODB_LOG = "/mariadb/ib_logfile0"


class Pair:
    def __init__(self, first, second):
        self.primary, self.standby = Replica(first, second), Replica(second, first)
        self.ledger = Ledger()

    def create(self):
        for replica in (self.primary, self.standby):
            replica.create()
            replica.attach()
            replica.connect()
        self.primary.format(databases.SEED)
        self.primary.promote()
        databases.start(self.primary.guest)
        databases.create_tables(self.primary.guest)
        self.ledger.start_load(self.primary.guest)

    def promote_standby(self):
        """Swaps the roles. The load stays on the old primary, so that a late acknowledgement is recorded."""
        assert self.standby.passes_promotion_check()
        self.primary, self.standby = self.standby, self.primary
        self.primary.promote()

    def recover(self):
        """Starts the databases on the primary, and returns how many acknowledged rows each has lost."""
        databases.start(self.primary.guest)
        self.ledger.stop_load()
        return self.ledger.count_lost_rows(self.primary.guest)

    def serve(self):
        """Starts the databases on the primary, asserts that they lost nothing, and moves the load there."""
        lost = self.recover()
        assert not any(lost.values()), f"lost {lost} of {self.ledger.counts()}"
        self.ledger.start_load(self.primary.guest)

    def stop_serving(self):
        self.ledger.stop_load()
        databases.stop(self.primary.guest)
        self.primary.demote()

    def rejoin(self):
        """Syncs the standby under load. A split brain would fail here, as no copy discards its data."""
        self.standby.connect()
        self.primary.connect()
        self.primary.wait_until_in_sync()
        self._compare_copies()
        self.ledger.wait_for_commits()

    def _compare_copies(self):
        self.primary.guest.sh(f"fsfreeze --freeze {MOUNT}")
        ours, theirs = concurrently(self.primary.export_image, self.standby.export_image)
        self.primary.guest.sh(f"fsfreeze --unfreeze {MOUNT}")
        different = differences(ours, theirs)
        assert list(different.values()) in ([], [INNODB_LOG]), (
            f"the copies differ in these blocks: {different}"
        )


def give_up(replica):
    """Stops a frozen primary, without a reboot and without acknowledging its pending writes."""
    databases.kill(replica.guest)
    replica.abandon_writes()
    databases.wait_until_exited(replica.guest)
    replica.tear_down()
