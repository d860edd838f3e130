"""The load generators of the HTTPS benchmark, and the parsers of their reports."""

import re
from collections.abc import Callable
from dataclasses import dataclass

from network_measures import CONNECTIONS, requests_each_second

# HTTP/2 has as many requests in flight as the other loads, on fewer connections.
STREAMS = 8
# New connections at once. They fit into the default listen backlog of nginx.
BATCH = 256
MILLISECONDS = {"us": 0.001, "ms": 1.0, "s": 1000.0}

# Runs a command with the URL as its last argument, and returns its output.
Client = Callable[[list[str]], str]


@dataclass(frozen=True)
class Result:
    """The result of a load in which no request failed."""

    requests: int
    per_second: float
    p99_ms: float | None = None


def http1(client: Client, seconds: int) -> Result:
    report = client(["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{seconds}s", "--latency"])
    p99 = find(r"^\s*99%\s+([\d.]+)(us|ms|s)\s*$", report)
    requests = int(find(r"^\s*([1-9]\d*) requests in ", report)[1])
    return Result(requests, requests_each_second(report), float(p99[1]) * MILLISECONDS[p99[2]])


def http2(client: Client, seconds: int) -> Result:
    report = client(["h2load", f"-c{CONNECTIONS // STREAMS}", f"-m{STREAMS}", f"-D{seconds}"])
    find(r"^Application protocol: h2$", report)
    return h2load_result(report)


def handshakes(client: Client, seconds: int) -> Result:
    """Sends each request after a full handshake, in batches: h2load resumes a session when it reconnects."""
    requests, elapsed = 0, 0.0
    while elapsed < seconds:
        # With several groups, the proxies would select ones of very different cost.
        report = client(["h2load", "--h1", "--groups=X25519", f"-c{BATCH}", f"-n{BATCH}"])
        find(r"^TLS Protocol: TLSv1.3$", report)
        batch = h2load_result(report)
        requests += batch.requests
        elapsed += batch.requests / batch.per_second
    return Result(requests, requests / elapsed)


def h2load_result(report: str) -> Result:
    find(r" 0 3xx, 0 4xx, 0 5xx", report)
    requests = int(find(r" ([1-9]\d*) succeeded, 0 failed, 0 errored", report)[1])
    return Result(requests, float(find(r" ([\d.]+) req/s", report)[1]))


LOADS = {"HTTP/1.1": http1, "HTTP/2": http2, "new TLS connections": handshakes}


def find(pattern: str, report: str) -> re.Match[str]:
    found = re.search(pattern, report, re.MULTILINE)
    if found is None:
        raise RuntimeError(f"the load failed, because its report does not match {pattern}: {report}")
    return found
