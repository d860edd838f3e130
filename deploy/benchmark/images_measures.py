"""The image benchmarks. Each sample is taken in a new cluster, so no node has the image yet."""

import hashlib
import shutil
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urljoin

from cluster import SLEEP, wait
from images_cluster import PEER_PORT, SHOAL_PORT, TIMEOUT, ImageCluster
from measures import memory_mib
from samples import Samples

IMAGE = "app:1"
LOADED = "loaded on the manager"
SHARED = "from docker-registry, shared between nodes"
UNSHARED = "from docker-registry, pulled by every node"
SOURCES = (LOADED, SHARED, UNSHARED)
REGISTRIES = {"Shoal": SHOAL_PORT, "docker-registry": PEER_PORT}
MEMORY = "memory growth"


@dataclass(frozen=True)
class Setup:
    """The inputs of all benchmarks. `directory` is scratch space, and `archive` holds IMAGE."""

    cluster: ImageCluster
    samples: Samples
    directory: Path
    archive: Path
    nodes: int
    mbit: int
    blob_bytes: int

    @property
    def layout(self) -> Path:
        """The unpacked archive."""
        return self.directory / "layout"


def distribute(setup: Setup) -> None:
    """Times the start of one task per worker, on one worker and on all, for each source of the image."""
    for count in (1, setup.nodes):
        for source in SOURCES:
            storage = setup.directory / "distribute"
            with setup.cluster.started(count), setup.cluster.docker_registry(storage):
                setup.samples.add(f"{source}: {count}", start_tasks(setup, source, count))


def start_tasks(setup: Setup, source: str, count: int) -> float:
    """Returns the seconds from the first command until all tasks run."""
    cluster, workers = setup.cluster, [f"w{number}" for number in range(1, count + 1)]
    if source == LOADED:
        image = IMAGE
        cluster.cli("image", "load", "-q", "-i", str(setup.archive))
    else:
        address = cluster.cli("node", "inspect", "--format", "{{.Status.Addr}}", "m1").strip()
        image = f"{address}:{PEER_PORT}/{IMAGE}"
        cluster.skopeo_copy(f"oci:{setup.layout}", f"docker://127.0.0.1:{PEER_PORT}/{IMAGE}")
    cluster.limit_links(["m1", *workers], setup.mbit)
    started = time.monotonic()
    if source == UNSHARED:
        # Only the pulls of tasks use other nodes.
        with ThreadPoolExecutor(count) as pool:
            list(pool.map(lambda node: cluster.cli("image", "pull", image, via=node), workers))
    options = ("--mode", "global", "--constraint", "node.role==worker", "--stop-signal", "SIGKILL")
    cluster.cli("service", "create", "-d", "--name", "app", *options, image, *SLEEP)
    wait(lambda: len(cluster.base.running("app")) == count, TIMEOUT)
    return time.monotonic() - started


def registry(setup: Setup) -> None:
    """Times a push and a pull with skopeo over loopback, against each registry."""
    cluster, storage, pulled = setup.cluster, setup.directory / "registry", setup.directory / "pulled"
    with cluster.started(0), cluster.docker_registry(storage):
        credentials = cluster.credentials()
        for name, port in REGISTRIES.items():
            remote = f"docker://127.0.0.1:{port}/{IMAGE}"
            for operation, args in (
                ("push", ("--dest-creds", credentials, f"oci:{setup.layout}", remote)),
                ("pull", ("--src-creds", credentials, remote, f"dir:{pulled}")),
            ):
                started = time.monotonic()
                cluster.skopeo_copy(*args)
                setup.samples.add(f"{operation}: {name}", time.monotonic() - started)
            shutil.rmtree(pulled)
    shutil.rmtree(storage)


def memory(setup: Setup) -> None:
    """Samples the daemon's private memory every 10 ms while one blob is pushed in one request."""
    cluster, blob = setup.cluster, setup.directory / "blob"
    with blob.open("w+b") as file:
        file.truncate(setup.blob_bytes)
        digest = hashlib.file_digest(file, "sha256").hexdigest()
    with cluster.started(0), ThreadPoolExecutor(1) as pool:
        login, daemon = ("--user", cluster.credentials()), cluster.base.daemon("m1")
        uploads = f"http://127.0.0.1:{SHOAL_PORT}/v2/blob/blobs/uploads/"
        before = peak = memory_mib(daemon)[0]
        location = urljoin(uploads, cluster.curl(*login, "-X", "POST", "-w", "%header{location}", uploads))
        target = f"{location}{'&' if '?' in location else '?'}digest=sha256:{digest}"
        push = pool.submit(cluster.curl, *login, "--upload-file", str(blob), target)
        while not push.done():
            peak = max(peak, memory_mib(daemon)[0])
            time.sleep(0.01)
        push.result()
        setup.samples.add(MEMORY, peak - before)


MEASURES: dict[str, Callable[[Setup], None]] = {
    "distribute": distribute,
    "registry": registry,
    "memory": memory,
}
