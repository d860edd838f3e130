"""Machines made of namespaces and v1 cgroups, on which any orchestrator runs with its default paths."""

import contextlib
import json
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

from cluster import CallFailed, wait
from images_cluster import run
from isolation import (
    CGROUPS,
    UNSHARE,
    dockerd_program,
    init_process,
    leave_network,
    only_child,
    remove_cgroup,
)

SWITCH, CONTROL = "192.0.2.1", "192.0.2.10"
ADDRESSES = {"control": CONTROL, "worker1": "192.0.2.11", "worker2": "192.0.2.12"}
# Seconds that a command, or its effect, may take.
TIMEOUT = 240
# Where the nodes see the directory `shared` of the run, and cargo's target directory.
SHARED, TOOLS = "/run/shared", "/run/tools"
TOOL_DIRECTORIES = ("dockerd-trixie/bin", "dockerd-trixie/sbin", "orchestrators/conda/bin")
HOST_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# Nothing is inherited: no proxy, no credentials and no address of another cluster.
ENVIRONMENT = {
    "PATH": ":".join([SHARED, *(f"{TOOLS}/{directory}" for directory in TOOL_DIRECTORIES), HOST_PATH]),
    "HOME": "/tmp",
    "KUBECONFIG": "/etc/kubernetes/super-admin.conf",
    "CHECKPOINT_DISABLE": "1",
}
# Process 1 of a node. Its arguments are the node's directory, the tools, the shared directory and the cgroup
# hierarchies. `cat` ends the namespaces if the benchmark is killed.
INIT = rf"""
mount() {{ command mount --no-mtab --no-canonicalize "$@"; }}
cd "$1"
hostname "${{1##*/}}"
mkdir lib log tmp run
mount -t tmpfs -o mode=755 tmpfs run
mkdir .{TOOLS} .{SHARED} run/lock
mount --bind -o ro "$2" .{TOOLS}
mount --bind "$3" .{SHARED}
mount --move run /run
mount --bind lib /var/lib
mount --bind log /var/log
mount --bind tmp /tmp
mount -t tmpfs tmpfs /dev/shm
for top in etc opt; do
  layer=/run/overlay/$top
  mkdir -p $layer/upper $layer/work
  mount -t overlay -o lowerdir=/$top,upperdir=$layer/upper,workdir=$layer/work none /$top
done
cd /etc
rm -rf cni containerd docker kubernetes shoal hosts machine-id resolv.conf
printf '%s %s\n' 127.0.0.1 localhost {" ".join(f"{ip} {name}" for name, ip in ADDRESSES.items())} >hosts
echo nameserver {SWITCH} >resolv.conf
tr -d - </proc/sys/kernel/random/uuid >machine-id

umount --no-mtab --recursive --lazy /sys
mount -t sysfs sysfs /sys
mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
for kind in $4; do
  mkdir /sys/fs/cgroup/${{kind#name=}}
  case $kind in name=*) options=none,$kind ;; *) options=$kind ;; esac
  mount -t cgroup -o $options cgroup /sys/fs/cgroup/${{kind#name=}}
done

# The kubelet would change these settings for the whole machine, and read the machine's kernel log.
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=$(mktemp -p /run/overlay)
  echo ${{setting#*=}} >$file
  mount --bind $file /proc/sys/${{setting%=*}}
done
mount --bind /dev/null /dev/kmsg

mount -o remount,bind,ro /
mount --make-rshared /
echo ready
exec env --ignore-signal=CHLD cat
"""


def become_switch() -> None:
    """Moves this process to a network namespace that connects the nodes, and leads nowhere."""
    leave_network()
    Path("/proc/sys/net/ipv4/ip_forward").write_text("0")
    # A bridge without an address of its own would change it when a node is unplugged.
    run("ip", "link", "add", "switch", "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", f"{SWITCH}/24", "dev", "switch")


class Cgroup:
    """A cgroup below that of this process, in every v1 hierarchy."""

    def __init__(self, name: str) -> None:
        own = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
        self.name = name
        self.paths = {kind: f"{path}/{name}".lstrip("/") for _, kind, path in own if kind}
        self.directories = [CGROUPS / kind.removeprefix("name=") / path for kind, path in self.paths.items()]

    def file(self, name: str) -> Path:
        return next(directory / name for directory in self.directories if (directory / name).exists())

    @contextlib.contextmanager
    def created(self) -> Iterator[None]:
        try:
            for directory in self.directories:
                directory.mkdir()
            for file in map(self.file, ("cpuset.cpus", "cpuset.mems")):
                file.write_text((file.parent.parent / file.name).read_text())
            yield
        finally:
            wait(self.remove, 60)

    def remove(self) -> bool:
        """Returns false while a killed process has not left yet."""
        with contextlib.suppress(OSError):
            for path in set(self.paths.values()):
                remove_cgroup(path)
            return True
        return False

    def enter(self) -> tuple[str, ...]:
        """Returns the prefix that runs a command in the cgroup."""
        script = 'until [ "$1" = -- ]; do echo 0 >"$1/tasks"; shift; done; shift; exec "$@"'
        return ("sh", "-ec", script, "enter", *map(str, self.directories), "--")

    def cpu_seconds(self) -> float:
        return int(self.file("cpuacct.usage").read_text()) / 1e9

    def processes(self) -> set[int]:
        lists = self.file("cpuacct.usage").parent.rglob("cgroup.procs")
        return {int(pid) for file in lists for pid in file.read_text().split()}


class Node:
    """A machine with a link to the switch. It writes only to its directory, to SHARED and to memory."""

    def __init__(
        self, directory: Path, shared: Path, parent: Cgroup, resources: contextlib.ExitStack
    ) -> None:
        self.name, self.address, self.directory = directory.name, ADDRESSES[directory.name], directory
        self.cgroup = Cgroup(f"{parent.name}/{self.name}")
        self.daemons: dict[str, subprocess.Popen[bytes]] = {}
        self.power = resources.enter_context(contextlib.ExitStack())
        directory.mkdir()
        self.power.enter_context(self.cgroup.created())
        unshare = (
            *self.cgroup.enter(),
            "env",
            "-i",
            f"PATH={HOST_PATH}",
            *UNSHARE,
            "--uts",
            "--ipc",
            "--cgroup",
        )
        arguments = map(str, (directory, dockerd_program().parents[2], shared, " ".join(self.cgroup.paths)))
        init = init_process(self.log("init"), *unshare, "sh", "-euc", INIT, "init", *arguments)
        self.init = self.power.enter_context(init)
        run("ip", "link", "add", self.name, "type", "veth", "peer", "eth0", "netns", str(self.init))
        # The link goes first, so that no connection is closed in good order.
        self.power.callback(run, "ip", "link", "delete", self.name)
        run("ip", "link", "set", self.name, "master", "switch", "up")
        self.run(f"ip link set lo up && ip address add {self.address}/24 dev eth0 && ip link set eth0 up")
        self.run(f"ip route add default via {SWITCH}")

    def log(self, name: str) -> Path:
        return self.directory / f"{name}.log"

    def shell(self, script: str) -> tuple[str, ...]:
        return ("nsenter", "--all", f"--target={self.init}", "sh", "-c", script)

    def run(self, script: str) -> str:
        """Runs a script and returns its output."""
        null, command = subprocess.DEVNULL, self.shell(script)
        done = subprocess.run(command, env=ENVIRONMENT, stdin=null, capture_output=True, timeout=TIMEOUT)
        if done.returncode:
            raise CallFailed(f"{self.name}: {script}: {done.stderr.decode()[-500:]}")
        return done.stdout.decode()

    def spawn(self, script: str, log: str, prefix: tuple[str, ...] = ()) -> subprocess.Popen[bytes]:
        with self.log(log).open("w") as file:
            null, command = subprocess.DEVNULL, (*prefix, *self.shell(script))
            return subprocess.Popen(
                command, env=ENVIRONMENT, stdin=null, stdout=file, stderr=file, start_new_session=True
            )

    def start(self, command: str) -> None:
        """Starts a daemon. Unlike a client, it counts toward the node's CPU and memory."""
        name = command.split()[0]
        self.daemons[name] = self.spawn(f"exec {command}", name, self.cgroup.enter())

    def stop_daemons(self) -> None:
        while self.daemons:
            _, nsenter = self.daemons.popitem()
            os.kill(only_child(nsenter.pid), signal.SIGTERM)
            nsenter.wait(TIMEOUT)

    def write(self, path: str, content: object) -> None:
        """Writes a string, or anything else as JSON."""
        file = Path(f"/proc/{self.init}/root{path}")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content if isinstance(content, str) else json.dumps(content))
