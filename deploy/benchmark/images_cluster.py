"""A cluster with one image store per node, and docker-registry next to it. No traffic leaves it."""

import contextlib
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

from cluster import CallFailed, Cluster, wait

SHOAL_PORT = 5000
PEER_PORT = 5001
# The subnets from which `shoal up` chooses.
SUBNETS = "10.88.0.0/15"
# Seconds. It covers ten pulls through one slow link.
TIMEOUT = 1800
CURL = ("curl", "--silent", "--show-error", "--fail", "--noproxy", "*")


class ImageCluster:
    """Nodes m1 and w1, w2 and so on. Both registries and their clients run in m1's network namespace."""

    def __init__(self, program: str, name: str = "bench") -> None:
        self.base = Cluster(program, image=None, name=name)

    def cli(self, *args: str, via: str = "m1") -> str:
        """Runs a `shoal` command against a node and returns its output."""
        return str(self.base.cli(*args, via=via, timeout=TIMEOUT))

    @contextlib.contextmanager
    def started(self, workers: int, *options: str) -> Iterator[None]:
        """Provides a new cluster with empty image stores, whose daemons also get `options`."""
        daemon_args = (f"--registry-addr=127.0.0.1:{SHOAL_PORT}", f"--insecure-registry={SUBNETS}", *options)
        try:
            self.base.command(
                *("up", "--name", self.base.name, "--managers", "1", "--workers", str(workers)),
                *("--separate-images", "--no-host-link", *(f"--daemon-arg={arg}" for arg in daemon_args)),
                timeout=180,
            )
            yield
        finally:
            # Removing millions of files takes minutes.
            self.base.command("down", "--force", "--name", self.base.name, timeout=TIMEOUT)

    def enter(self, node: str) -> list[str]:
        """Returns the prefix that runs a command in the network namespace of a node, or of the `fabric`."""
        return ["nsenter", f"--net={self.base.run}/netns/{node}"]

    def on_manager(self, *command: str) -> str:
        """Runs a command in m1's network namespace and returns its output."""
        return run(*self.enter("m1"), *command)

    def limit_links(self, nodes: list[str], mbit: int) -> None:
        """Limits the links of these nodes in both directions."""
        qdisc = ("root", "tbf", "rate", f"{mbit}mbit", "burst", "256kb", "latency", "50ms")
        for node in nodes:
            run(*self.enter(node), "tc", "qdisc", "replace", "dev", "eth0", *qdisc)
            run(*self.enter("fabric"), "tc", "qdisc", "replace", "dev", node, *qdisc)

    def credentials(self) -> str:
        """Creates an operator and returns USER:TOKEN."""
        return f"bench:{self.cli('user', 'create', '-q', '--role', 'operator', 'bench').strip()}"

    def curl(self, *args: str) -> str:
        """Sends a request from m1, and fails on an error status."""
        return self.on_manager(*CURL, *args)

    def skopeo_copy(self, *args: str) -> None:
        """Copies an image from m1. Registries are reached over plain HTTP."""
        plain = ("--src-tls-verify=false", "--dest-tls-verify=false")
        self.on_manager("skopeo", "--insecure-policy", "copy", "--quiet", *plain, *args)

    @contextlib.contextmanager
    def docker_registry(self, directory: Path) -> Iterator[None]:
        """Runs docker-registry on m1, with its storage in `directory`."""
        with docker_registry(self.enter("m1"), directory):
            yield


@contextlib.contextmanager
def docker_registry(enter: list[str], directory: Path) -> Iterator[None]:
    """Runs docker-registry in the network namespace that the prefix `enter` selects."""
    directory.mkdir(exist_ok=True)
    config = directory / "config.yml"
    settings = {
        "version": "0.1",
        "log": {"level": "error", "accesslog": {"disabled": True}},
        "storage": {"filesystem": {"rootdirectory": str(directory)}},
        "http": {"addr": f":{PEER_PORT}"},
    }
    config.write_text(json.dumps(settings))
    command = [*enter, "docker-registry", "serve", str(config)]
    # It logs each probe for a missing blob as an error.
    null = subprocess.DEVNULL
    with subprocess.Popen(command, stdin=null, stdout=null, stderr=null) as process:
        try:
            wait(lambda: run(*enter, *CURL, f"http://127.0.0.1:{PEER_PORT}/v2/"), 30)
            yield
        finally:
            process.kill()


def run(*command: str) -> str:
    """Runs a command and returns its output."""
    done = subprocess.run(
        command, capture_output=True, text=True, timeout=TIMEOUT, stdin=subprocess.DEVNULL, check=False
    )
    if done.returncode:
        raise CallFailed(f"{' '.join(command)}: {done.stderr.strip()}")
    return done.stdout
