"""The builders that are compared. Each starts with the base image, an empty cache and no external network."""

import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from cluster import CallFailed, wait
from images_cluster import ImageCluster, run

BASE = "bb:1"
SHOAL = "Shoal"
# Process 1 of a peer's namespaces. dockerd, containerd and buildah use the hidden directories whatever their
# options are. `cat` ends the namespaces if the benchmark is killed.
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
class Host:
    """What the builders start from. `directory` is scratch space."""

    cluster: ImageCluster
    directory: Path

    @property
    def oci_archive(self) -> Path:
        """BASE for Shoal."""
        return self.directory / "base-oci.tar"

    @property
    def rootfs_archive(self) -> Path:
        """The files of BASE, for dockerd and buildah. buildah needs a history, which `oci_archive` lacks."""
        return self.directory / "base-rootfs.tar"


@dataclass(frozen=True)
class Builder:
    """A builder's command line, and the options that its `build` needs."""

    client: tuple[str, ...]
    options: tuple[str, ...] = ()

    def command(self, context: Path) -> tuple[str, ...]:
        """Returns the command that builds a directory and prints the image ID."""
        return (*self.client, "build", *self.options, "-q", "-t", "app:1", str(context))


@contextlib.contextmanager
def shoal(host: Host) -> Iterator[Builder]:
    """Runs a cluster of one manager. The client's digest cache is empty too."""
    cluster = host.cluster
    with tempfile.TemporaryDirectory(dir=host.directory) as cache, cluster.started(0):
        cluster.cli("image", "load", "-q", "-i", str(host.oci_archive))
        socket = f"unix://{cluster.base.run}/m1/shoal.sock"
        yield Builder(("env", f"XDG_CACHE_HOME={cache}", cluster.base.program, "-H", socket))


@contextlib.contextmanager
def dockerd(host: Host, buildkit: bool) -> Iterator[Builder]:
    """Runs dockerd with overlay2 and its default bridge network."""
    if not (program := shutil.which("dockerd")):
        raise CallFailed("dockerd is not installed: apt-get install docker.io")
    # The client of the same package: a newer one on the PATH would need buildx.
    docker = str(Path(program).parent.parent / "bin/docker")
    with tempfile.TemporaryDirectory(dir=host.directory) as directory, cgroup(host) as parent:
        socket = f"unix://{directory}/docker.sock"
        daemon = (program, "-H", socket, "--data-root", f"{directory}/data", "--storage-driver", "overlay2")
        cgroups = ("--exec-opt", "native.cgroupdriver=cgroupfs", "--cgroup-parent", parent)
        environment = (f"DOCKER_CONFIG={directory}/client", f"DOCKER_BUILDKIT={int(buildkit)}")
        client, log = ("env", *environment, docker, "-H", socket), Path(directory, "log")
        with namespaces(log, *daemon, *cgroups):
            try:
                wait(lambda: run(*client, "version"), 60)
            except TimeoutError:
                raise CallFailed(f"dockerd did not start: {last_line(log)}") from None
            run(*client, "import", "--change", "ENV PATH=/bin", str(host.rootfs_archive), BASE)
            yield Builder(client)


@contextlib.contextmanager
def buildah(host: Host) -> Iterator[Builder]:
    """Provides buildah with overlay storage. Its steps share one network namespace, which saves it time."""
    with (
        tempfile.TemporaryDirectory(dir=host.directory) as directory,
        cgroup(host) as parent,
        namespaces(Path(directory, "log"), "true") as init,
    ):
        enter = ("nsenter", f"--target={init}", "--net", "--mount", "--pid", "env", f"TMPDIR={directory}")
        storage = ("--storage-driver=overlay", f"--root={directory}/root", f"--runroot={directory}/run")
        client = (*enter, "buildah", *storage, "--cgroup-manager=cgroupfs")
        container = run(*client, "from", "scratch").strip()
        run(*client, "add", container, str(host.rootfs_archive), "/")
        run(*client, "config", "--env", "PATH=/bin", container)
        run(*client, "commit", "--rm", container, BASE)
        yield Builder(client, ("--layers", "--pull-never", "--network=host", f"--cgroup-parent={parent}"))


@contextlib.contextmanager
def namespaces(log: Path, *daemon: str) -> Iterator[int]:
    """Runs a daemon in new network, mount and PID namespaces, and provides the PID of their init process."""
    command = ("unshare", "--net", "--pid", "--fork", "--mount-proc", "sh", "-ec", INIT, "init", *daemon)
    pipe = subprocess.PIPE
    with (
        log.open("wb") as file,
        subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=file, start_new_session=True) as unshare,
    ):
        if not (unshare.stdout and unshare.stdout.readline()):
            raise CallFailed(f"cannot create namespaces: {last_line(log)}")
        init = int(Path(f"/proc/{unshare.pid}/task/{unshare.pid}/children").read_text())
        try:
            yield init
        finally:
            # The kernel then kills the namespace's other processes, and unshare exits after the last.
            os.kill(init, signal.SIGKILL)
            unshare.wait()


@contextlib.contextmanager
def cgroup(host: Host) -> Iterator[str]:
    """Provides the path of a parent cgroup for containers, and removes it from every hierarchy."""
    name, root = host.directory.name, Path("/sys/fs/cgroup")
    try:
        yield f"/{name}"
    finally:
        for parent in (root / name, *root.glob(f"*/{name}")):
            for directory, _, _ in os.walk(parent, topdown=False):
                os.rmdir(directory)


def last_line(log: Path) -> str:
    return log.read_text(errors="replace").strip().rpartition("\n")[2]


BUILDERS: dict[str, Callable[[Host], contextlib.AbstractContextManager[Builder]]] = {
    SHOAL: shoal,
    "dockerd, legacy": partial(dockerd, buildkit=False),
    "dockerd, BuildKit": partial(dockerd, buildkit=True),
    "buildah": buildah,
}
