"""Benchmarks a route against Caddy and Traefik: requests over TLS, latency, CPU time and memory.

All three proxies are tasks on m1 behind a local-first ingress port. They serve the same ECDSA P-256
certificate, write no access log, and forward over VXLAN to the same nginx on w2. wrk runs on w1.
"""

import json
import re
import shutil
import time
from dataclasses import dataclass
from pathlib import Path

from cluster import wait
from images_cluster import run
from measures import cpu_seconds, memory_mib
from network_bed import NETWORK, START_SECONDS, SUBNET, WEB_PORT, Bed
from network_measures import CONNECTIONS, GRACE, requests_each_second
from samples import Samples

HOST = "bench.test"
# The directory in a peer's container that has its configuration and the certificate.
MOUNT = "/peer"
WARM_UP_SECONDS = 1
# The time between the last request and the second sample of memory.
IDLE_SECONDS = 5
MILLISECONDS = {"us": 0.001, "ms": 1.0, "s": 1000.0}


@dataclass(frozen=True)
class Proxy:
    """A proxy, with its service and its published port."""

    name: str
    service: str
    port: int


SHOAL = Proxy("Shoal", "shoal-edge", 443)
CADDY = Proxy("Caddy", "caddy", 8443)
TRAEFIK = Proxy("Traefik", "traefik", 9443)
PROXIES = (SHOAL, CADDY, TRAEFIK)


class HttpsCluster:
    """A cluster with the three proxies, their backend, and a task that wrk runs next to."""

    def __init__(self, program: str, image: str, scratch: str) -> None:
        self.bed = Bed(program, image)
        self.files = Path(scratch, "https")
        self.certificate = self.files / "certificate.pem"

    def begin(self) -> None:
        """Starts a new cluster, and waits until every proxy responds."""
        self.bed.down()
        self.bed.up(managers=1, workers=2)
        self.bed.cli("image", "load", "-q", "-i", self.bed.image, timeout=120)
        self.bed.cli("network", "create", "--subnet", str(SUBNET), NETWORK)
        self.files.mkdir(exist_ok=True)
        self.create_certificate()
        (self.files / "hosts").write_text(f"{self.bed.address('m1')} {HOST}\n")
        self.bed.serve("client", "w1", "--network", "host", command=("sleep", "1000000"))
        route = ("--route", f"{HOST}:{WEB_PORT},tls-secret=certificate,tls-key-secret=key,access-log=off")
        nginx = ("nginx", "-c", "/etc/nginx.conf")
        self.bed.serve("web", "w2", "--network", NETWORK, *route, command=nginx)
        backend = f"{self.bed.task_address('web')}:{WEB_PORT}"
        self.start_caddy(backend)
        self.start_traefik(backend)
        for proxy in PROXIES:
            self.await_response(proxy)

    def down(self) -> None:
        self.bed.down()

    def create_certificate(self) -> None:
        key = self.files / "key.pem"
        run(
            *("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"),
            *("-days", "2", "-subj", f"/CN={HOST}", "-addext", f"subjectAltName=DNS:{HOST}"),
            *("-addext", "basicConstraints=CA:FALSE", "-keyout", str(key), "-out", str(self.certificate)),
        )
        self.bed.cli("secret", "create", "certificate", str(self.certificate))
        self.bed.cli("secret", "create", "key", str(key))

    def start_caddy(self, backend: str) -> None:
        (self.files / "Caddyfile").write_text(
            "{\n\tadmin off\n\tauto_https off\n\tpersist_config off\n}\n"
            f"{HOST}:{CADDY.port} {{\n"
            f"\ttls {MOUNT}/certificate.pem {MOUNT}/key.pem\n\treverse_proxy {backend}\n}}\n"
        )
        self.start_peer(CADDY, "run", "--config", f"{MOUNT}/Caddyfile")

    def start_traefik(self, backend: str) -> None:
        config = {
            "http": {
                "routers": {"web": {"rule": f"Host(`{HOST}`)", "service": "web", "tls": {}}},
                "services": {"web": {"loadBalancer": {"servers": [{"url": f"http://{backend}"}]}}},
            },
            "tls": {
                "certificates": [{"certFile": f"{MOUNT}/certificate.pem", "keyFile": f"{MOUNT}/key.pem"}]
            },
        }
        # JSON is valid YAML.
        (self.files / "routes.yaml").write_text(json.dumps(config))
        self.start_peer(
            TRAEFIK,
            f"--entrypoints.https.address=:{TRAEFIK.port}",
            f"--providers.file.filename={MOUNT}/routes.yaml",
            "--global.checknewversion=false",
            "--global.sendanonymoususage=false",
        )

    def start_peer(self, proxy: Proxy, *arguments: str) -> None:
        """Runs a statically linked binary of this machine as a task."""
        binary = shutil.which(proxy.service)
        if binary is None:
            raise RuntimeError(f"cannot find {proxy.service}: install micromamba, which fetches it")
        target = f"/bin/{proxy.service}"
        self.bed.serve(
            *(proxy.service, "m1", "--network", NETWORK),
            *("--publish", f"published={proxy.port},target={proxy.port},traffic=local-first"),
            *("--mount", f"type=bind,source={binary},target={target},readonly"),
            *("--mount", f"type=bind,source={self.files},target={MOUNT},readonly"),
            command=(target, *arguments),
        )

    def await_response(self, proxy: Proxy) -> None:
        """Waits until a proxy returns the backend's response with a certificate that curl accepts."""
        curl = ("curl", "--silent", "--show-error", "--fail", "--noproxy", "*", "--max-time", "5")
        last = ""

        def responds() -> bool:
            nonlocal last
            try:
                last = self.request(proxy, *curl, "--cacert", str(self.certificate), timeout=10)
            except RuntimeError as error:
                last = str(error)
            return last == "ok\n"

        try:
            wait(responds, START_SECONDS, 0.2)
        except TimeoutError as error:
            tasks = self.bed.cli("service", "ps", "--no-trunc", proxy.service)
            raise RuntimeError(f"{proxy.name} does not serve {HOST}: {last}\n{tasks}") from error

    def request(self, proxy: Proxy, *client: str, timeout: int) -> str:
        """Runs a client on w1 with a proxy's URL as its last argument, and returns its output."""
        # wrk sends the URL's host as the TLS server name, so that name must resolve.
        script = 'mount --bind "$0" /etc/hosts && exec "$@"'
        resolving = ("unshare", "--mount", "sh", "-c", script, str(self.files / "hosts"))
        url = f"https://{HOST}:{proxy.port}/"
        return str(self.bed.beside("client", *resolving, *client, url, timeout=timeout))

    def load(self, proxy: Proxy, seconds: int) -> str:
        """Runs wrk against a proxy, and returns its report."""
        wrk = ("wrk", "-t1", f"-c{CONNECTIONS}", f"-d{seconds}s", "--latency")
        return self.request(proxy, *wrk, timeout=seconds + GRACE)


def https(cluster: HttpsCluster, samples: Samples, runs: int, seconds: int) -> None:
    """Loads the proxies in turn with HTTP/1.1 on persistent connections."""
    pids = {proxy: cluster.bed.process(proxy.service) for proxy in PROXIES}
    for proxy, pid in pids.items():
        samples.add(f"https idle memory: {proxy.name}", memory_mib(pid)[0])
        cluster.load(proxy, WARM_UP_SECONDS)
    for _ in range(runs):
        for proxy, pid in pids.items():
            before = cpu_seconds(pid)
            report = cluster.load(proxy, seconds)
            used = cpu_seconds(pid) - before
            samples.add(f"https requests: {proxy.name}", requests_each_second(report))
            samples.add(f"https p99: {proxy.name}", p99_milliseconds(report))
            samples.add(f"https CPU: {proxy.name}", 1e6 * used / request_count(report))
    time.sleep(IDLE_SECONDS)
    for proxy, pid in pids.items():
        samples.add(f"https memory after load: {proxy.name}", memory_mib(pid)[0])


def p99_milliseconds(report: str) -> float:
    found = re.search(r"^\s*99%\s+([\d.]+)(us|ms|s)\s*$", report, re.MULTILINE)
    if found is None:
        raise RuntimeError(f"wrk reported no 99th percentile: {report}")
    return float(found[1]) * MILLISECONDS[found[2]]


def request_count(report: str) -> int:
    found = re.search(r"^\s*([1-9]\d*) requests in ", report, re.MULTILINE)
    if found is None:
        raise RuntimeError(f"wrk completed no request: {report}")
    return int(found[1])


def peer_versions() -> list[str]:
    """Returns the report's lines about Caddy and Traefik."""
    lines = []
    for proxy in (CADDY, TRAEFIK):
        if shutil.which(proxy.service):
            version = run(proxy.service, "version").removeprefix("Version:").split()[0]
            lines.append(f"- {proxy.name}: {version}")
    return lines
