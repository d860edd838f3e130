"""A steady HTTP client on the nodes' network. It opens a connection for each request, and never retries."""

import contextlib
import ctypes
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException

from cluster import Cluster

HOST = "web.bench.test"
# Requests per second to each port.
RATE = 10
TIMEOUT_SECONDS = 4


@dataclass(frozen=True)
class Request:
    # Monotonic time.
    start: float
    seconds: float
    # The host name of the task that responded, or None if the request failed.
    backend: bytes | None


def fabric_threads(cluster: Cluster) -> ThreadPoolExecutor:
    """Returns threads in the bridge's network namespace; enough that no request waits for another."""

    def enter() -> None:
        with open(f"{cluster.run}/netns/fabric", "rb") as file:
            # os.setns needs Python 3.12.
            if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), 0):
                raise OSError(ctypes.get_errno(), f"cannot enter {file.name}")

    return ThreadPoolExecutor(1000, initializer=enter)


def load(cluster: Cluster, address: str, ports: dict[str, int], seconds: int) -> dict[str, list[Request]]:
    """Sends requests to each of the named ports on a fixed schedule, and returns them by that name."""
    rounds, start = [], time.monotonic()
    with fabric_threads(cluster) as threads:
        for index in range(seconds * RATE):
            time.sleep(max(0, start + index / RATE - time.monotonic()))
            rounds.append({name: threads.submit(request, address, port) for name, port in ports.items()})
    return {name: [sent[name].result() for sent in rounds] for name in ports}


def request(address: str, port: int) -> Request:
    start, backend = time.monotonic(), None
    connection = HTTPConnection(address, port, timeout=TIMEOUT_SECONDS)
    with contextlib.suppress(OSError, HTTPException), contextlib.closing(connection):
        connection.request("GET", "/", headers={"Host": HOST})
        response = connection.getresponse()
        if response.status == 200:
            backend = response.read()
    return Request(start, time.monotonic() - start, backend)
