"""A cluster of three servers, two of which are guests that run containers.

An unoptimized manager cannot keep Raft's deadlines under emulation. So each server's manager is a drained
node on the host, which loses power together with its guest.
"""

import json
import os
import shlex
import shutil
import subprocess
from pathlib import Path

from guest import DATA, LAUNCHER, NETWORKS, TIMEOUT, Guest, concurrently, eventually, run

DAEMON = "daemon --disk-pressure-threshold 100 --log-level info,openraft=error"
MORTAL = ["setpriv", "--pdeathsig", "KILL"]
HIDE_DIRECTORY = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none "$0" && exec "$@"']
CURL = ["curl", "-fsS", "--noproxy", "*"]
UNITS = Path(__file__).resolve().parents[3] / "deploy/systemd"
GROUPS = f"{DATA}/volumes/.replicated"
# Seconds. Unpacking an image or converting a volume takes minutes under emulation.
COMMAND_TIMEOUT = 1200


class Manager:
    """A daemon in its own network namespace on the LAN."""

    def __init__(self, number, cluster):
        self.name, self.address = f"manager{number}", f"{NETWORKS['lan']}.{100 + number}"
        self.directory = cluster.scratch / self.name
        self._cluster, self._daemon = cluster, None
        for arguments in (
            f"netns add {self.name}",
            f"link add {self.name} up type veth peer name eth0 netns {self.name}",
            f"-n {self.name} address add {self.address}/24 dev eth0",
            f"-n {self.name} link set eth0 up",
            f"-n {self.name} link set lo up",
        ):
            run("ip", *arguments.split())

    def is_on(self):
        return self._daemon is not None

    def power_on(self):
        run("ip", "link", "set", self.name, "master", "lan")
        options = f"--hostname {self.name} --data-dir {self.directory}/data --run-dir {self.directory}/run"
        options += f" --metrics-addr {self.address}"
        hide = [*HIDE_DIRECTORY, self._cluster.laptop]
        command = ["nsenter", f"--net=/run/netns/{self.name}", *hide, *MORTAL, self._cluster.binary]
        with self._cluster.log(self.name) as log:
            command += f"{DAEMON} {options}".split()
            self._daemon = subprocess.Popen(command, env=self._cluster.environment, stdout=log, stderr=log)
        eventually(self.shoal, "version")

    def cut_power(self):
        """Its peers get no TCP reset."""
        if self._daemon:
            run("ip", "link", "set", self.name, "nomaster")
            self._daemon.kill()
            self._daemon.wait()
            self._daemon = None
            # Its proxy and shims outlive the daemon.
            while pids := run("ip", "netns", "pids", self.name).split():
                subprocess.run(["kill", "-KILL", *pids], capture_output=True, check=False)
            shutil.rmtree(self.directory / "run")

    def add(self, node):
        """Joins a guest as a worker, or another manager."""
        is_worker = isinstance(node, Guest)
        token = self.shoal(f"swarm join-token -q {'worker' if is_worker else 'manager'}")
        join = f"swarm join --advertise-addr {node.address} --token {token} {self.address}"
        if is_worker:
            node.sh(f"shoal {join}")
        else:
            node.shoal(f"{join} --availability drain")

    def shoal(self, arguments, cwd=None, status=0, context=None, **environment):
        """Returns the output of a command on its socket, or through a context."""
        endpoint = ["--context", context] if context else ["-H", f"unix://{self.directory}/run/shoal.sock"]
        done = subprocess.run(
            [self._cluster.binary, *endpoint, *shlex.split(arguments)],
            cwd=cwd,
            env={**self._cluster.environment, **environment},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT,
            check=False,
        )
        assert done.returncode == status, (
            f"shoal {arguments}: exit {done.returncode}\n{done.stdout}{done.stderr}"
        )
        return done.stdout.strip()


class Cluster:
    def __init__(self, work, scratch, binary):
        """`work` is make-image's directory, which also has the image archives and receives the logs."""
        self.work, self.scratch, self.binary = work, scratch, binary
        # The client's files, which no node can read.
        self.laptop = scratch / "laptop"
        self.laptop.mkdir()
        extra = scratch / "extra"
        shutil.copytree(UNITS, extra)
        run("strip", "-o", extra / "shoal", binary)
        self.guests = [Guest(number, work, scratch, 2048, extra, "12G") for number in (1, 2)]
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(scratch)}
        assert os.readlink("/proc/self/ns/mnt") != os.readlink(f"/proc/{os.getppid()}/ns/mnt"), (
            "use `unshare --mount`"
        )
        run("mount", "-t", "tmpfs", "run", "/run")
        self.managers = [Manager(number, self) for number in range(3)]
        # The server without a guest.
        self.witness = self.managers[0]

    def create(self):
        """The first guest's manager is the leader."""
        for log in self.work.glob("*.shoal.log"):
            log.unlink()
        self.witness.power_on()
        self.power_on(*self.guests)
        leader = self.managers[1]
        leader.shoal(f"swarm init --encrypt=false --advertise-addr {leader.address} --availability drain")
        leader.shoal("swarm update --dispatcher-heartbeat 3s")
        for manager in (self.witness, self.managers[2]):
            leader.add(manager)
        concurrently(*(lambda guest=guest: leader.add(guest) for guest in self.guests))
        self.wait_for_nodes()
        token = self.shoal("user create --quiet --role admin ada")
        self.shoal(f"context create --host {self.witness.address} --token {token} laptop")

    def destroy(self):
        self.cut_power(*self.guests)
        self.witness.cut_power()

    def shoal(self, arguments, **options):
        return next(manager for manager in self.managers if manager.is_on()).shoal(arguments, **options)

    def load_images(self, *names):
        for name in names:
            self.shoal(f"image load -q -i {self.work}/{name}.tar")

    def remove_stack(self, name):
        """Also checks that its devices are gone."""
        self.shoal(f"stack rm --volumes --force {name}")
        for path, row in self.volumes().items():
            if path.startswith("/"):
                self.shoal(f"volume rm --node {row['Node']} {path}")
        for guest in self.guests:
            guest.wait(f'test -z "$(ls {GROUPS})" && ! grep cs: /proc/drbd')

    def cut_power(self, *guests):
        for guest in guests:
            guest.cut_power()
            self.managers[guest.number].cut_power()

    def power_on(self, *guests):
        for guest in guests:
            self.managers[guest.number].power_on()
        concurrently(*(guest.power_on for guest in guests))
        concurrently(*(lambda guest=guest: self.start_daemon(guest) for guest in guests))

    def start_daemon(self, guest, program="shoal"):
        self._spawn_logged(guest, f"echo $$ >/run/daemon.pid; exec {program} {DAEMON} </dev/null")
        guest.wait("test -S /run/shoal/shoal.sock")

    def switch_to_systemd(self, guest):
        """Runs the node by the packages' units, and beside udev, until its next boot."""
        self.stop_daemon(guest)
        guest.sh(f"""
            shoal daemon --stop-containers
            cat /proc/sys/kernel/hostname >/etc/hostname
            ln -s /extra/shoal /usr/bin/shoal
            cp /extra/*.service /etc/systemd/system
            sed -i 's|^ExecStart=.*|ExecStart=/usr/bin/shoal {DAEMON}|' /etc/systemd/system/shoal.service
            kill -USR1 1
        """)
        guest.wait("systemctl is-active basic.target systemd-udevd && udevadm settle")
        self._spawn_logged(guest, "exec journalctl --follow --output cat")
        guest.sh("systemctl start shoal")

    def shut_down(self, guest):
        """Fails unless systemd powers the guest off, with its data directory unmounted."""
        guest.sh("systemctl poweroff", check=False)
        guest.qemu.wait(TIMEOUT)
        self.cut_power(guest)
        superblock = subprocess.check_output(["dumpe2fs", "-h", guest.disk.path], stderr=subprocess.DEVNULL)
        assert b"needs_recovery" not in superblock

    def _spawn_logged(self, guest, script):
        """Its output goes to the host, where it survives a power cut."""
        with guest.spawn(script) as output, self.log(guest.name) as log:
            output.settimeout(None)
            LAUNCHER.submit(subprocess.Popen, [*MORTAL, "cat"], stdin=output, stdout=log).result()

    def stop_daemon(self, guest, signal="TERM"):
        guest.sh(f"kill -{signal} $(</run/daemon.pid)")
        guest.wait("! kill -0 $(</run/daemon.pid)")

    def wait_for_nodes(self):
        def check():
            nodes = self.shoal("node ls --format '{{.Status}} {{.ManagerStatus}}'").split()
            assert sorted(nodes) == ["Leader", "Reachable", "Reachable", *["Ready"] * 5], nodes

        eventually(check)

    def volumes(self):
        """Returns the rows of the replicated volumes, by name."""
        rows = map(json.loads, self.shoal("volume ls --cluster --format json").splitlines())
        return {row["Name"]: row for row in rows if row.get("Replication")}

    def wait_for_state(self, volume, state="in sync"):
        """Returns the primary, and the other guest."""

        def check():
            row = self.volumes().get(volume, {})
            assert row.get("Replication") == state, row
            assert row["Node"] in [guest.name for guest in self.guests], row
            return sorted(self.guests, key=lambda guest: guest.name != row["Node"])

        return eventually(check)

    def metrics(self):
        urls = [f"http://{manager.address}:9323/metrics" for manager in self.managers if manager.is_on()]
        return run(*CURL, *urls)

    def page(self, path):
        """Returns the HTML of a dashboard page."""
        command = [self.binary, "--context", "laptop", "dashboard", "--no-browser"]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
        with subprocess.Popen(command, env=self.environment, text=True, **pipes) as dashboard:
            try:
                origin, code = dashboard.stdout.readline().strip().split("/login?")
                login = ["-H", f"Origin: {origin}", "-d", f"{code}&next={path}", f"{origin}/login"]
                return run(*CURL, "--location", "--cookie", "", *login)
            finally:
                dashboard.terminate()

    def log(self, name):
        return (self.work / f"{name}.shoal.log").open("a")
