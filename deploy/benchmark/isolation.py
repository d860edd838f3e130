"""Runs daemons in new namespaces, without an external network, and removes what they leave behind."""

import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from cluster import CallFailed, wait
from images_cluster import run

CGROUPS = Path("/sys/fs/cgroup")
# os.unshare and os.setns need Python 3.12.
LIBC, CLONE_NEWNET = ctypes.CDLL(None, use_errno=True), 0x40000000
UNSHARE = ("unshare", "--net", "--pid", "--fork", "--mount-proc")
# Replaces the host's configuration file. Like dockerd, the daemon then ignores how full the disk is.
SHOAL_CONFIG = "image-gc-high-threshold = 100\ndisk-pressure-threshold = 100\n"
# Process 1 of a daemon's namespaces. dockerd, containerd and buildah use the hidden directories whatever
# their options are. `cat` ends the namespaces if the benchmark is killed.
INIT = """
for directory in /run /opt /etc/docker /var/lib /var/cache; do
  [ ! -d $directory ] || mount -t tmpfs tmpfs $directory
done
ip link set lo up
"$@" >&2 &
echo ready
cat
"""


@dataclass(frozen=True)
class Engine:
    """A daemon that serves the Docker API at `docker.sock` in its temporary directory."""

    directory: Path

    @property
    def host(self) -> str:
        return f"unix://{self.directory}/docker.sock"

    @property
    def environment(self) -> tuple[str, ...]:
        """The prefix that points a client at the daemon, without the user's settings."""
        unset = ("--unset=DOCKER_CONTEXT", "--unset=DOCKER_TLS_VERIFY")
        return ("env", *unset, f"DOCKER_CONFIG={self.directory}/client", f"DOCKER_HOST={self.host}")

    @property
    def client(self) -> tuple[str, ...]:
        """The client of dockerd's version."""
        return (*self.environment, str(dockerd_program().parent.parent / "bin/docker"))

    @property
    def network_namespace(self) -> Path:
        """A link to the network namespace of the running daemon."""
        return self.directory / "netns"

    def import_image(self, rootfs_archive: Path, name: str) -> None:
        run(*self.client, "import", "--change", "ENV PATH=/bin", str(rootfs_archive), name)

    @contextlib.contextmanager
    def started(self, *daemon: str) -> Iterator[None]:
        """Runs the daemon in new namespaces, and waits until it responds."""
        log = self.directory / "log"
        (self.directory / "client").mkdir(exist_ok=True)
        (self.directory / "client/cli-plugins").symlink_to(dockerd_program().parent.parent / "cli-plugins")
        with namespaces(log, *daemon) as init:
            self.network_namespace.symlink_to(f"/proc/{init}/ns/net")
            try:
                wait(lambda: run(*self.client, "version"), 60)
            except TimeoutError:
                raise CallFailed(f"{daemon[0]} did not start: {last_line(log)}") from None
            yield


def dockerd_program() -> Path:
    if not (program := shutil.which("dockerd")):
        raise CallFailed("dockerd is not installed: apt-get install docker.io")
    return Path(program)


@contextlib.contextmanager
def isolated_dockerd(scratch: Path, *options: str) -> Iterator[Engine]:
    """Runs dockerd with overlay2 and its default bridge network."""
    with tempfile.TemporaryDirectory(dir=scratch) as directory, cgroup(scratch.name) as parent:
        engine = Engine(Path(directory))
        storage = ("--data-root", f"{directory}/data", "--storage-driver", "overlay2")
        cgroups = ("--exec-opt", "native.cgroupdriver=cgroupfs", "--cgroup-parent", parent)
        with engine.started(str(dockerd_program()), "-H", engine.host, *storage, *cgroups, *options):
            yield engine


@contextlib.contextmanager
def isolated_shoal(scratch: Path, program: str) -> Iterator[Engine]:
    """Runs Shoal's daemon outside a cluster, with its run directory in memory as dockerd has it."""
    with tempfile.TemporaryDirectory(dir=scratch) as directory:
        engine, data = Engine(Path(directory)), Path(directory, "data")
        config = Path(directory, "config.toml")
        config.write_text(SHOAL_CONFIG)
        paths = (f"--data-dir={data}", "--run-dir=/run/shoal", f"--docker-socket={directory}/docker.sock")
        try:
            with engine.started(program, "daemon", f"--config={config}", *paths):
                yield engine
        finally:
            remove_shoal_cgroups(data / "engine-id")


def namespaces(log: Path, *daemon: str) -> contextlib.AbstractContextManager[int]:
    """Runs a daemon in new network, mount and PID namespaces, and provides the PID of their init process."""
    return init_process(log, *UNSHARE, "sh", "-ec", INIT, "init", *daemon)


@contextlib.contextmanager
def init_process(log: Path, *command: str) -> Iterator[int]:
    """Runs a command that ends in UNSHARE, and provides the PID of its child once that has printed a line."""
    pipe = subprocess.PIPE
    with (
        log.open("wb") as file,
        subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=file, start_new_session=True) as unshare,
    ):
        if not (unshare.stdout and unshare.stdout.readline()):
            raise CallFailed(f"cannot create namespaces: {last_line(log)}")
        init = only_child(unshare.pid)
        try:
            yield init
        finally:
            # The kernel then kills the namespace's other processes, and unshare exits after the last.
            os.kill(init, signal.SIGKILL)
            unshare.wait()


def only_child(pid: int) -> int:
    return int(Path(f"/proc/{pid}/task/{pid}/children").read_text())


def leave_network() -> None:
    """Moves this process, and thereby all that it starts, to a network namespace with only loopback."""
    if LIBC.unshare(CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "cannot create a network namespace")
    run("ip", "link", "set", "lo", "up")


@contextlib.contextmanager
def in_network(namespace: str) -> Iterator[None]:
    """Moves this thread to the network namespace at this path, and back."""
    with open("/proc/thread-self/ns/net") as own, open(namespace) as other:
        try:
            if LIBC.setns(other.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), f"cannot enter {namespace}")
            yield
        finally:
            LIBC.setns(own.fileno(), CLONE_NEWNET)


@contextlib.contextmanager
def cgroup(name: str) -> Iterator[str]:
    """Provides the path of a parent cgroup for containers, and removes it afterwards."""
    try:
        yield f"/{name}"
    finally:
        remove_cgroup(name)


def remove_shoal_cgroups(id_file: Path) -> None:
    """Removes a daemon's cgroup, which is named `shoal-` and a short form of its engine ID."""
    if not id_file.exists():
        return
    engine_id = id_file.read_text()
    for name in {path.name for path in (*CGROUPS.glob("shoal-?*"), *CGROUPS.glob("*/shoal-?*"))}:
        if name.removeprefix("shoal-") in engine_id:
            remove_cgroup(name)


def remove_cgroup(name: str) -> None:
    """Removes an empty cgroup and its descendants from every hierarchy."""
    for parent in (CGROUPS / name, *CGROUPS.glob(f"*/{name}")):
        for directory, _, _ in os.walk(parent, topdown=False):
            os.rmdir(directory)


def last_line(log: Path) -> str:
    return log.read_text(errors="replace").strip().rpartition("\n")[2]
