"""Scenarios: SQLite on a replicated volume, under faults and maintenance. Each starts and ends in sync."""

import socket
import time

from cluster import GROUPS
from drbd import repeated_fsync
from ext4 import differences
from guest import DATA, TIMEOUT, concurrently, eventually
from load import Load

VOLUME = "ledger_data"
COMPOSE = """
services:
  db:
    image: example-sqlite:1
    user: root
    restart: unless-stopped
    entrypoint: [busybox, sh, -c, 'echo started >>/data/starts; exec "$$@"', sh]
    command: [busybox, nc, -ll, -p, "7000", -e, sqlite3, -bail, -cmd, .timeout 9000, /data/db]
    ports: ["7000:7000"]
    volumes: ["data:/data", "./files:/files", "./settings:/settings:ro"]
volumes:
  data: {x-replication: true}
"""


def query(guest, statements):
    """Returns the first line of the output."""
    with socket.create_connection((guest.address, 7000), 1) as connection:
        connection.settimeout(5)
        connection.sendall(f"create table if not exists rows (id); {statements};\n".encode())
        line = connection.makefile().readline()
    assert line.endswith("\n"), "no response"
    return line.strip()


def write(guest, row):
    assert query(guest, f"insert into rows values ({row}); select 1") == "1"


class Database:
    def __init__(self, cluster):
        self.cluster, self.shoal = cluster, cluster.shoal
        cluster.load_images("sqlite")
        self.load = Load(cluster.guests, write)
        self.deploy("ledger", COMPOSE)
        assert self.run("busybox cat /data/starts") == "started", "the conversion interrupted the first task"
        eventually(self.run, "echo kept >/files/note; busybox sync")
        self.check()

    def deploy(self, stack, text):
        project = self.cluster.scratch / stack
        project.mkdir(exist_ok=True)
        (project / "compose.yaml").write_text(text)
        (project / "settings").write_text("from-the-project\n")
        self.shoal(f"stack deploy {stack}", cwd=project)

    def check(self):
        """Waits until the cluster has healed, and checks that nothing was lost."""
        self.cluster.wait_for_nodes()
        self.load.wait_for_writes()
        self.primary, self.standby = self.cluster.wait_for_state(VOLUME)
        self.check_rows()

    def check_rows(self):
        acknowledged = set(self.load.acknowledged)
        select = "sqlite3 -cmd '.timeout 60000' /data/db 'pragma integrity_check; select id from rows'"
        output = eventually(self.run, f"busybox cat /files/note /settings; {select}").split()
        assert output[:3] == ["kept", "from-the-project", "ok"], output[:3]
        lost = acknowledged - set(map(int, output[3:]))
        assert not lost, f"lost rows: {lost}"

    def compare_copies(self):
        mount = self.primary.sh(f"findmnt -no TARGET --target {DATA}/volumes/{VOLUME}/_data")
        image = mount.removesuffix("mnt") + "image"
        self.primary.sh(f"fsfreeze --freeze {mount}")
        copies = concurrently(lambda: self.primary.export(image), lambda: self.standby.export(image))
        self.primary.sh(f"fsfreeze --unfreeze {mount}")
        assert copies[0].stat().st_size > 0, f"{image} was not exported"
        different = differences(*copies)
        assert not different, f"the copies differ in these blocks: {different}"

    def check_problem(self, text):
        assert text in self.shoal("status", status=1)

    def run(self, script):
        return self.shoal(f'exec ledger_db busybox sh -c "{script}"')

    def task(self):
        return self.shoal("service ps -q --filter desired-state=running ledger_db")

    def wait_for_failover(self):
        self.standby.wait("grep ro:Primary/ /proc/drbd")
        self.load.wait_for_writes()


def the_standby_has_the_project_files(db):
    db.standby.wait(f"grep -r from-the-project {DATA}/replicas")


def the_primary_loses_power(db):
    db.cluster.cut_power(db.primary)
    db.wait_for_failover()
    db.cluster.power_on(db.primary)


def the_standby_loses_power(db):
    with repeated_fsync(db.primary, f"{DATA}/volumes/{VOLUME}/_data/probe"):
        db.cluster.cut_power(db.standby)
        db.load.wait_for_writes()
    db.cluster.wait_for_state(VOLUME, "degraded")
    eventually(check_degradation_is_reported, db)
    db.cluster.power_on(db.standby)


def the_standby_loses_power_during_a_flush(db):
    """DRBD has acknowledged the barrier by then, so the primary never sends those blocks again."""
    probe = f"{DATA}/volumes/{VOLUME}/_data/blocks"
    db.primary.sh(f"dd if=/dev/urandom of={probe} bs=4k count=20000 oflag=dsync &>/dev/null &")
    db.primary.wait(f"test $(stat --format %s {probe}) -gt 100000")
    db.standby.disk.holds_flush = True
    assert db.standby.disk.is_flushing.wait(TIMEOUT)
    # The acknowledgment is still on its way.
    time.sleep(1)
    db.cluster.cut_power(db.standby)
    db.primary.wait("! pkill -x dd")
    db.cluster.power_on(db.standby)


def a_stale_standby_is_repaired(db):
    """A copy from 0.4 has no record of a comparison."""
    directory = db.standby.sh(f"dirname {DATA}/volumes/.replicated/*/image")
    stale = f"dd if=/dev/urandom of={directory}/image bs=4k seek=200000 count=3 conv=notrunc,fsync"
    db.standby.sh(f"{stale} && rm {directory}/verified")
    # An emulated guest hashes about 4 MB/s.
    db.standby.wait(f"test -e {directory}/verified", timeout=1200)
    db.standby.wait("grep 'oos:0$' /proc/drbd")


def check_degradation_is_reported(db):
    db.check_problem(VOLUME)
    assert f'shoal_volume_in_sync{{node="{db.primary.name}",volume="{VOLUME}"}} 0' in db.cluster.metrics()
    assert "Degraded" in db.cluster.page("volumes")
    assert VOLUME in db.cluster.page("").partition("Node loss")[2]


def a_drain_switches_over(db):
    db.shoal(f"node drain {db.primary.name}")
    db.wait_for_failover()
    db.shoal(f"node update --availability active {db.primary.name}")


def the_standby_dies_during_a_drain(db):
    db.cluster.cut_power(db.standby)
    db.shoal(f"node drain {db.primary.name}", status=1)
    db.load.wait_for_writes()
    db.shoal(f"node update --availability active {db.primary.name}")
    db.cluster.power_on(db.standby)


def the_volume_is_moved_to_its_standby(db):
    db.shoal(f"volume move {VOLUME} {db.standby.name}")
    assert db.cluster.wait_for_state(VOLUME)[0] is db.standby


def an_upgrade_of_the_daemon_restarts_no_task(db):
    task = db.task()
    db.primary.sh("cp /extra/shoal /run/upgraded")
    db.cluster.stop_daemon(db.primary)
    db.load.wait_for_writes()
    db.cluster.start_daemon(db.primary, "/run/upgraded")
    db.primary.wait("readlink /proc/$(pgrep -f '^shoal replicator run')/exe | grep upgraded")
    db.check()
    assert db.task() == task


def the_primary_cannot_send(db):
    db.primary.link_down(inbound=False)
    db.wait_for_failover()
    db.primary.wait("grep ro:Secondary/ /proc/drbd")
    db.primary.link_up()


def the_daemon_dies_beside_its_task(db):
    db.cluster.stop_daemon(db.primary, "KILL")
    db.wait_for_failover()
    db.primary.wait("grep ro:Secondary/ /proc/drbd")
    db.cluster.start_daemon(db.primary)


def writes_continue_without_quorum(db):
    for manager in db.cluster.managers[1:]:
        manager.cut_power()
    db.load.wait_for_writes(30)
    for manager in db.cluster.managers[1:]:
        manager.power_on()


def promote_under_systemd(db):
    db.cluster.switch_to_systemd(db.standby)
    db.check()
    a_drain_switches_over(db)
    db.check()


def the_primary_restarts_its_unit_and_shuts_down(db):
    promote_under_systemd(db)
    task = db.task()
    db.primary.sh("systemctl restart shoal")
    db.check()
    assert db.task() == task
    db.cluster.shut_down(db.primary)
    db.wait_for_failover()
    db.cluster.power_on(db.primary)


def the_primary_shuts_down_while_it_is_frozen(db):
    promote_under_systemd(db)
    db.primary.link_down()
    db.primary.wait("grep ' s[-a-z]\\{5\\}$' /proc/drbd")
    db.cluster.shut_down(db.primary)
    db.primary.link_up()
    db.wait_for_failover()
    db.cluster.power_on(db.primary)


def all_nodes_lose_power_and_the_standby_boots_first(db):
    db.cluster.witness.cut_power()
    db.cluster.cut_power(db.standby, db.primary)
    db.cluster.power_on(db.standby)
    db.cluster.witness.power_on()
    db.cluster.wait_for_state(VOLUME, "unavailable")
    db.standby.wait("grep 'ro:Secondary/Unknown ds:Consistent' /proc/drbd")
    db.cluster.power_on(db.primary)


def the_primarys_disk_fails(db):
    db.primary.disk.failing = True
    db.wait_for_failover()
    repair_disk(db, db.primary)


def the_primarys_disk_hangs(db):
    with db.primary.disk.stall:
        db.wait_for_failover()
        eventually(db.check_problem, VOLUME)


def the_standbys_disk_hangs(db):
    with db.standby.disk.stall:
        db.cluster.wait_for_state(VOLUME, "degraded")
        db.load.wait_for_writes()


def the_standbys_disk_fails(db):
    db.standby.disk.failing = True
    db.cluster.wait_for_state(VOLUME, "degraded")
    db.load.wait_for_writes()
    repair_disk(db, db.standby)


def the_primarys_disk_is_full(db):
    db.primary.sh(f"fallocate -l 100G {DATA}/filler || cat /dev/zero >>{DATA}/filler", check=False)
    assert int(db.primary.sh(f"df -m --output=avail {DATA} | tail -1")) <= 1
    db.load.wait_for_writes()
    db.cluster.cut_power(db.standby)
    db.load.wait_for_writes()
    db.primary.sh(f"rm {DATA}/filler")
    db.cluster.power_on(db.standby)


def repair_disk(db, guest):
    """The guest's ext4 has become read-only, which takes a reboot."""
    db.cluster.cut_power(guest)
    guest.disk.failing = False
    db.cluster.power_on(guest)


def the_volume_grows_once_the_standby_has_space(db):
    db.standby.sh(f"fallocate -l $(($(df -m --output=avail {DATA} | tail -1) - 1200))M {DATA}/filler")
    big = f"{DATA}/volumes/{VOLUME}/_data/big"
    db.primary.sh(f"fallocate -l 600M {big}")
    eventually(db.check_problem, "too full")
    db.load.wait_for_writes()
    db.standby.sh(f"rm {DATA}/filler")
    db.primary.wait(f"test $(df -m --output=size {big} | tail -1) -gt 1800")
    db.primary.sh(f"rm {big}")


def the_primary_loses_power_while_the_volume_grows(db):
    big = f"{DATA}/volumes/{VOLUME}/_data/big"
    size = f"df -m --output=size {big} | tail -1"
    before = int(db.primary.sh(f"touch {big}; {size}"))
    # The images grow first, then the device, and then the file system.
    db.primary.sh(
        f"old=$(cat /sys/block/drbd*/size); fallocate -l {before - 300}M {big}; sync {big};"
        'while [ "$(cat /sys/block/drbd*/size)" = "$old" ]; do :; done'
    )
    the_primary_loses_power(db)
    db.standby.wait(f"test $({size}) -gt {before}")
    db.standby.sh(f"rm {big}")


def one_reachable_node_is_enough(db):
    rule = f"ip saddr {db.primary.address} tcp dport 2377 tcp flags syn drop"
    db.standby.sh(
        f"nft 'table ip nat_test {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}'"
    )
    db.primary.sh("kill -KILL $(pgrep -f '^shoal replicator run')")
    db.load.wait_for_writes()
    db.primary.wait("grep 'cs:Connected.*UpToDate/UpToDate' /proc/drbd")
    db.standby.sh("nft delete table ip nat_test")


def a_snapshot_is_restored(db):
    acknowledged = set(db.load.acknowledged)
    db.shoal(f"volume snapshot create --mode stop {VOLUME}")
    eventually(db.run, "echo >/data/later")
    db.shoal(f"volume restore {VOLUME}")
    for row in set(db.load.acknowledged) - acknowledged:
        del db.load.acknowledged[row]
    eventually(db.run, "test ! -e /data/later")


def the_stack_is_cloned_under_load(db):
    acknowledged = set(db.load.acknowledged)
    db.shoal("stack snapshot ledger")
    db.deploy("staging", COMPOSE.replace("7000:7000", "7001:7000").replace("x-replication: true", ""))
    db.shoal("stack restore --from ledger staging")
    rows = db.shoal("exec staging_db sqlite3 /data/db 'select id from rows'").split()
    assert acknowledged <= set(map(int, rows))
    db.shoal("stack rm --volumes --force staging")


def a_deployment_adds_a_volume(db):
    db.deploy("ledger", COMPOSE.replace('"data:/data"', '"data:/data", "logs:/logs"') + "  logs:\n")
    assert db.cluster.volumes()["ledger_logs"]["Replication"] == "in sync"


def a_new_node_replaces_a_lost_standby(db):
    db.standby.cut_power()
    db.standby.power_on()
    db.standby.sh(f"rm -rf {DATA}/*")
    db.cluster.start_daemon(db.standby)
    eventually(db.shoal, f"node rm --force {db.standby.name}")
    db.cluster.witness.add(db.standby)


def a_backup_from_before_a_switchover_is_restored(db):
    cluster, backup, key = db.cluster, db.cluster.scratch / "backup", db.cluster.scratch / "backup.key"
    key.write_text(db.shoal("swarm backup key"))
    db.shoal(f"swarm backup create --with-images {backup}")
    a_drain_switches_over(db)
    for manager in cluster.managers:
        manager.cut_power()
        manager.directory = manager.directory.with_suffix(".new")
        manager.power_on()
    db.shoal(f"swarm backup restore --advertise-addr {cluster.witness.address} --key-file {key} {backup}")
    for line in db.shoal("node ls --format '{{.ID}} {{.Hostname}} {{.ManagerStatus}}'").splitlines():
        node, hostname, *role = line.split()
        if hostname.startswith("manager"):
            db.shoal(f"node update --availability drain {node}" if role else f"node rm --force {node}")
    for manager in cluster.managers[1:]:
        cluster.witness.add(manager)
    assert cluster.wait_for_state(VOLUME)[0] is db.standby
    # Its container is newer than the backup, and would be kept for 10 minutes.
    db.standby.sh("kill -KILL $(pgrep -f '^busybox nc')")


def a_copy_is_adopted_after_both_lose_power(db):
    db.cluster.cut_power(db.standby, db.primary)
    # The standby may lack the last writes, which is why this takes a command.
    for row in list(db.load.acknowledged)[-3:]:
        del db.load.acknowledged[row]
    db.cluster.power_on(db.standby)
    db.cluster.wait_for_state(VOLUME, "unavailable")
    eventually(db.shoal, f"volume adopt --node {db.standby.name} {VOLUME}")
    db.wait_for_failover()
    db.cluster.power_on(db.primary)
    image = db.primary.wait(f"ls {GROUPS}/*.diverged-*/image")
    db.primary.sh(f"mount -o loop {image} /mnt; test -s /mnt/{VOLUME}/_data/db; umount /mnt")
    db.primary.sh(f"rm -r {GROUPS}/*.diverged-*")


def a_new_cluster_is_forced(db):
    lost = db.cluster.managers[1:]
    for manager in lost:
        manager.cut_power()
    eventually(db.shoal, "swarm init --force-new-cluster")
    db.cluster.wait_for_state(VOLUME)
    for manager in lost:
        manager.power_on()
        eventually(db.shoal, f"node promote {manager.name}")


def it_is_turned_off_and_on_with_a_power_cut(db):
    db.shoal(f"volume update --replication off {VOLUME}")
    for guest in db.cluster.guests:
        guest.wait(f'test -z "$(ls {GROUPS})" && ! grep cs: /proc/drbd')
    db.check_rows()
    db.shoal(f"volume update --detach --replication on {VOLUME}")
    db.primary.wait("grep /dev/drbd /proc/mounts")
    db.cluster.cut_power(db.primary)
    db.cluster.power_on(db.primary)


SHORT = [
    the_standby_has_the_project_files,
    the_primary_loses_power,
    the_standby_loses_power_during_a_flush,
]
ALL = [
    *SHORT,
    the_standby_loses_power,
    a_stale_standby_is_repaired,
    a_drain_switches_over,
    the_standby_dies_during_a_drain,
    the_volume_is_moved_to_its_standby,
    an_upgrade_of_the_daemon_restarts_no_task,
    the_primary_cannot_send,
    the_daemon_dies_beside_its_task,
    writes_continue_without_quorum,
    the_primary_restarts_its_unit_and_shuts_down,
    the_primary_shuts_down_while_it_is_frozen,
    all_nodes_lose_power_and_the_standby_boots_first,
    the_primarys_disk_fails,
    the_standbys_disk_fails,
    the_primarys_disk_hangs,
    the_standbys_disk_hangs,
    the_primarys_disk_is_full,
    one_reachable_node_is_enough,
    a_snapshot_is_restored,
    the_stack_is_cloned_under_load,
    a_deployment_adds_a_volume,
    a_new_node_replaces_a_lost_standby,
    a_copy_is_adopted_after_both_lose_power,
    it_is_turned_off_and_on_with_a_power_cut,
    a_new_cluster_is_forced,
    a_backup_from_before_a_switchover_is_restored,
    the_volume_grows_once_the_standby_has_space,
    the_primary_loses_power_while_the_volume_grows,
]


def run_scenario(db, scenario):
    start = time.monotonic()
    print(scenario.__name__, end=" ... ", flush=True)
    scenario(db)
    db.check()
    took, pause = time.monotonic() - start, db.load.longest_pause(start)
    db.compare_copies()
    print(f"ok, {took:.0f} s; longest pause {pause:.1f} s; {len(db.load.acknowledged)} rows")


def run(cluster, scenarios):
    db = Database(cluster)
    for scenario in scenarios:
        run_scenario(db, scenario)
    db.load.stop()
    cluster.remove_stack("ledger")
    db.primary.sh(f"test -s {DATA}/volumes/{VOLUME}.removed-*/_data/db")
