"""The crash test of a replicated volume's data path: real DRBD under four databases, without Shoal.

    tests/vm/replication/make-image DIRECTORY
    unshare --net python3 -B tests/vm/replication/crash.py DIRECTORY

The faults follow each other on one pair, because DRBD's metadata remembers earlier ones. Each starts and ends
with a pair that is in sync and under load.
"""

import contextlib
import shutil
import sys
import tempfile
import time
from pathlib import Path

import databases
from drbd import MOUNT, repeated_fsync
from guest import DATA, Guest, concurrently, create_networks
from pair import Pair, give_up


def a_power_cut_drops_only_unflushed_writes(pair):
    guest, probe = pair.primary.guest, f"{DATA}/probe"
    # Overwriting in place with O_DIRECT reaches the disk. With lazytime, no journal commit flushes it.
    write = f"dd of={probe} bs=4k oflag=direct conv=sync,notrunc status=none"
    read = f"dd if={probe} bs=4k iflag=direct status=none | tr -d '\\0'"
    guest.sh(f"mount -o remount,lazytime {DATA}; echo flushed | {write}; sync; echo unflushed | {write}")
    assert guest.sh(read) == "unflushed"
    guest.cut_power()
    guest.power_on()
    assert guest.sh(read) == "flushed"


def the_databases_start_on_a_new_pair(pair):
    pair.create()


def the_standby_takes_over_after_a_power_cut(pair):
    pair.primary.guest.cut_power()
    pair.promote_standby()
    concurrently(pair.serve, pair.standby.boot)
    pair.standby.attach()
    pair.rejoin()


def a_partitioned_primary_acknowledges_nothing_that_its_successor_lacks(pair):
    old = pair.primary
    old.guest.link_down()
    pair.promote_standby()
    old.wait_until_frozen()
    old.guest.link_up()
    give_up(old)
    pair.serve()
    old.attach()
    pair.rejoin()


def the_primary_continues_without_its_standby(pair):
    lose_standby(pair)
    pair.primary.continue_alone()
    pair.ledger.wait_for_commits()
    pair.standby.boot()
    pair.standby.attach()
    assert not pair.standby.passes_promotion_check()
    pair.rejoin()


def the_primary_restarts_after_both_lose_power(pair):
    concurrently(pair.primary.guest.cut_power, pair.standby.guest.cut_power)
    concurrently(pair.primary.boot, pair.standby.boot)
    pair.standby.attach()
    assert not pair.standby.passes_promotion_check()
    pair.primary.attach_as_up_to_date()
    assert pair.primary.current_uuid() == pair.standby.current_uuid()
    pair.primary.promote()
    pair.serve()
    # The standby lost unflushed writes, and the primary lost its list of them.
    pair.standby.invalidate()
    pair.rejoin()


def a_lone_primary_restarts_after_a_power_cut(pair):
    lose_standby(pair)
    pair.primary.continue_alone()
    pair.ledger.wait_for_commits()
    pair.primary.guest.cut_power()
    concurrently(pair.primary.boot, pair.standby.boot)
    pair.primary.attach_as_up_to_date()
    pair.primary.promote()
    pair.serve()
    pair.standby.attach()
    pair.rejoin()


def a_primary_that_gave_up_restarts(pair):
    lose_standby(pair)
    give_up(pair.primary)
    pair.primary.attach_as_up_to_date()
    pair.primary.promote()
    concurrently(pair.serve, pair.standby.boot)
    pair.standby.attach()
    pair.rejoin()


def the_roles_switch_after_a_clean_stop(pair):
    pair.stop_serving()
    pair.promote_standby()
    pair.serve()
    pair.rejoin()


def a_standby_whose_disk_failed_is_not_promoted(pair):
    pair.standby.guest.disk.failing = True
    pair.primary.wait_for("ds:UpToDate/Diskless")
    pair.ledger.wait_for_commits()
    assert not pair.standby.passes_promotion_check()
    pair.primary.continue_alone()
    pair.standby.repair_disk()
    pair.standby.attach()
    assert not pair.standby.passes_promotion_check()
    # The disk may have lost writes that it had completed before it failed.
    pair.standby.invalidate()
    pair.rejoin()


def the_standby_takes_over_when_the_primarys_disk_fails(pair):
    old = pair.primary
    old.guest.disk.failing = True
    old.wait_for("ds:Diskless/UpToDate")
    pair.ledger.wait_for_commits()
    pair.stop_serving()
    pair.promote_standby()
    pair.serve()
    old.repair_disk()
    old.attach()
    old.invalidate()
    pair.rejoin()


def fsync_completes_although_the_link_breaks(pair):
    with repeated_fsync(pair.primary.guest, f"{MOUNT}/probe"):
        pair.ledger.wait_for_commits()
        pair.standby.disconnect()
        pair.primary.wait_until_frozen()
        pair.primary.continue_alone()
    pair.rejoin()


def the_databases_and_the_file_system_are_intact(pair):
    guest = pair.primary.guest
    pair.ledger.stop_load()
    guest.wait("! pgrep -x 'psql|mariadb|sqlite3|redis-cli'")
    for database in databases.DATABASES:
        guest.sh(database.integrity_check)
    pair.stop_serving()
    guest.sh("e2fsck -fn /dev/loop0")
    pair.promote_standby()
    pair.serve()
    pair.rejoin()


def a_primary_that_resumes_without_permission_loses_rows(pair):
    """The control, which shows that the ledger detects a loss. It leaves a split brain, so it is last."""
    old = pair.primary
    old.guest.link_down()
    pair.promote_standby()
    old.wait_until_frozen()
    old.continue_alone()
    pair.ledger.wait_for_commits()
    old.guest.cut_power()
    lost = pair.recover()
    assert all(lost.values()), f"every database should have lost rows: {lost}"
    print(f"lost {lost}", end=" ... ")


def lose_standby(pair):
    pair.standby.guest.cut_power()
    pair.primary.wait_until_frozen()


SCENARIOS = [
    a_power_cut_drops_only_unflushed_writes,
    the_databases_start_on_a_new_pair,
    the_standby_takes_over_after_a_power_cut,
    a_partitioned_primary_acknowledges_nothing_that_its_successor_lacks,
    the_primary_continues_without_its_standby,
    the_primary_restarts_after_both_lose_power,
    a_lone_primary_restarts_after_a_power_cut,
    a_primary_that_gave_up_restarts,
    the_roles_switch_after_a_clean_stop,
    a_standby_whose_disk_failed_is_not_promoted,
    the_standby_takes_over_when_the_primarys_disk_fails,
    fsync_completes_although_the_link_breaks,
    the_databases_and_the_file_system_are_intact,
    a_primary_that_resumes_without_permission_loses_rows,
]


def run_scenarios(guests):
    concurrently(*(guest.power_on for guest in guests))
    pair = Pair(*guests)
    for scenario in SCENARIOS:
        start = time.monotonic()
        print(scenario.__name__, end=" ... ", flush=True)
        scenario(pair)
        print(f"ok, {time.monotonic() - start:.0f} s, {sum(pair.ledger.counts().values())} commits so far")
    print(f"commits: {pair.ledger.counts()}")
    print(f"unflushed writes dropped: {sum(guest.disk.dropped_writes for guest in guests)}")


def save_logs(guest, directory):
    # The guest may be off, or hang.
    with contextlib.suppress(AssertionError, RuntimeError, OSError):
        shutil.copy(guest.console, directory)
        logs = guest.sh(f"dmesg; tail -n 50 /proc/drbd {databases.LOGS}", timeout=30, check=False)
        (directory / f"{guest.name}.log").write_text(logs)


def main(image):
    create_networks()
    with tempfile.TemporaryDirectory(prefix="shoal-crash.") as scratch:
        guests = [Guest(number, image, Path(scratch)) for number in (1, 2)]
        try:
            run_scenarios(guests)
        except Exception:
            print(f"FAILED; the guests' consoles and logs are in {image}")
            for guest in guests:
                save_logs(guest, image)
            raise
        finally:
            for guest in guests:
                guest.cut_power()


if __name__ == "__main__":
    if len(sys.argv) != 2 or not Path(sys.argv[1], "recipe").exists():
        sys.exit("usage: crash.py DIRECTORY, after make-image DIRECTORY")
    main(Path(sys.argv[1]))
