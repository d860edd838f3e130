"""The builders that are compared. Each starts with the base image, an empty cache and no external network."""

import contextlib
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from images_cluster import ImageCluster, run
from isolation import cgroup, isolated_dockerd, namespaces

BASE = "bb:1"
SHOAL = "Shoal"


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
    """Runs dockerd."""
    with isolated_dockerd(host.directory) as docker:
        docker.import_image(host.rootfs_archive, BASE)
        yield Builder(("env", f"DOCKER_BUILDKIT={int(buildkit)}", *docker.client))


@contextlib.contextmanager
def buildah(host: Host) -> Iterator[Builder]:
    """Provides buildah with overlay storage. Its steps share one network namespace, which saves it time."""
    with (
        tempfile.TemporaryDirectory(dir=host.directory) as directory,
        cgroup(host.directory.name) as parent,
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


BUILDERS: dict[str, Callable[[Host], contextlib.AbstractContextManager[Builder]]] = {
    SHOAL: shoal,
    "dockerd, legacy": partial(dockerd, buildkit=False),
    "dockerd, BuildKit": partial(dockerd, buildkit=True),
    "buildah": buildah,
}
