"""Benchmarks an encrypted overlay network against VXLAN over wireguard-go, set up by hand.

Both connect w1 and w2 with the same MTUs.
"""

import contextlib
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from cluster import wait
from images_cluster import run
from network_bed import NETWORK, START_SECONDS, SUBNET, Bed, joining
from network_measures import GRACE, gigabits, iperf3
from network_tunnel import Tunnel
from samples import Samples

PORT = 51821
# The MTUs above WireGuard and above VXLAN, for IPv4 on a link of 1500 bytes.
DEVICE_MTU, CONTAINER_MTU = 1440, 1390


@dataclass(frozen=True)
class End:
    """One end of the manual tunnel."""

    node: str
    # An idle task in the node's network namespace. wireguard-go joins its cgroup.
    service: str
    # Unique on this machine, because the control sockets of all namespaces share a directory.
    device: str
    address: str


ENDS = (End("w1", "bare-asker", "bench-wg1", "10.98.0.1"), End("w2", "bare-stream", "bench-wg2", "10.98.0.2"))


class EncryptedCluster:
    """An encrypted cluster with an iperf3 server on w2, and a task on w1 that the client runs next to."""

    def __init__(self, program: str, image: str) -> None:
        self.bed = Bed(program, image)
        self.implementation = "unknown"

    def begin(self) -> None:
        """Starts a new cluster, and waits until the tasks run."""
        self.bed.down()
        nodes = ("--managers", "1", "--workers", "2")
        self.bed.command("up", "--name", self.bed.name, *nodes, "--encrypt", timeout=180)
        self.bed.cli("image", "load", "-q", "-i", self.bed.image, timeout=120)
        self.bed.cli("network", "create", "--opt", "encrypted", "--subnet", str(SUBNET), NETWORK)
        self.bed.serve("stream", "w2", "--network", NETWORK, command=("iperf3", "-s"))
        self.bed.serve("asker", "w1", "--network", NETWORK, command=("sleep", "1000000"))
        for end in ENDS:
            self.bed.serve(end.service, end.node, "--network", "host", command=("sleep", "1000000"))
        self.implementation = self.bed.cli("node", "ls", "--format", "{{.WireGuard}}").partition("\n")[0]

    def down(self) -> None:
        self.bed.down()

    def versions(self) -> list[str]:
        """Returns the report's lines about the two implementations."""
        peer = run("wireguard-go", "--version").split()[1]
        return [f"- Shoal's WireGuard: {self.implementation}", f"- wireguard-go: {peer}"]


def encryption(cluster: EncryptedCluster, samples: Samples, runs: int, seconds: int) -> None:
    """Measures one TCP connection through each tunnel in turn."""
    bed = cluster.bed
    ours, theirs = iperf3(bed.task_address("stream"), seconds), iperf3(Tunnel.ANSWERER, seconds)
    addresses = {end.node: end.address for end in ENDS}
    with wireguard_go(bed), Tunnel(bed, addresses, CONTAINER_MTU) as tunnel:
        for _ in range(runs):
            samples.add("wireguard-go", gigabits(tunnel.ask(*theirs, timeout=seconds + GRACE)))
            samples.add("encrypted overlay", gigabits(bed.beside("asker", *ours, timeout=seconds + GRACE)))


@contextlib.contextmanager
def wireguard_go(bed: Bed) -> Iterator[None]:
    """Connects the two ends by wireguard-go."""
    with contextlib.ExitStack() as stack:
        keys = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="shoal-bench-")))
        public = {end: generate_key(keys / end.node) for end in ENDS}
        for end, peer in (ENDS, ENDS[::-1]):
            stack.enter_context(device(bed, end))
            for command in (
                f"wg set {end.device} listen-port {PORT} private-key {keys / end.node} peer {public[peer]}"
                f" endpoint {bed.address(peer.node)}:{PORT} allowed-ips {peer.address}/32",
                f"ip address add {end.address}/24 dev {end.device}",
                f"ip link set {end.device} mtu {DEVICE_MTU} up",
            ):
                bed.beside(end.service, *command.split(), timeout=5)
        yield


def generate_key(path: Path) -> str:
    """Writes a private key to a file, and returns its public key."""
    private = run("wg", "genkey")
    path.touch(mode=0o600)
    path.write_text(private)
    return subprocess.check_output(("wg", "pubkey"), input=private, text=True).strip()


@contextlib.contextmanager
def device(bed: Bed, end: End) -> Iterator[None]:
    """Runs wireguard-go on a node. Its device and control socket disappear when it exits."""
    pid = bed.process(end.service)
    # Unlike --foreground, the variable also suppresses the advice to use the kernel module.
    foreground = ("env", "WG_PROCESS_FOREGROUND=1")
    command = ("nsenter", f"--net=/proc/{pid}/ns/net", *foreground, "wireguard-go", end.device)
    null = subprocess.DEVNULL
    with subprocess.Popen(command, stdin=null, stdout=null, preexec_fn=joining(pid)) as process:
        try:
            wait(lambda: process.poll() is not None or run("wg", "show", end.device), START_SECONDS)
            if process.returncode is not None:
                raise RuntimeError(f"wireguard-go exited with status {process.returncode} on {end.node}")
            yield
        finally:
            process.terminate()
