"""Benchmarks a route against Caddy, Traefik and nginx: requests over TLS, latency, CPU time and memory.

All proxies are tasks on m1 behind a local-first ingress port. They serve the same ECDSA P-256
certificate, write an access log to stdout, and forward over VXLAN to the same nginx on w2. The load
generators run on w1.
"""

import json
import shutil
import time
from dataclasses import dataclass
from itertools import product
from pathlib import Path

from cluster import wait
from images_cluster import run
from measures import cpu_seconds
from network_bed import NETWORK, START_SECONDS, SUBNET, WEB_PORT, Bed
from network_loads import LOADS, Client, http1
from network_measures import GRACE
from samples import Samples

HOST = "bench.test"
# The directory in a peer's container that has its configuration and the certificate.
MOUNT = "/peer"
WARM_UP_SECONDS = 1
# The time between the last request and the second sample of memory.
IDLE_SECONDS = 5


@dataclass(frozen=True)
class Proxy:
    """A proxy, with its service and its published port."""

    name: str
    service: str
    port: int


SHOAL = Proxy("Shoal", "shoal-edge", 443)
CADDY = Proxy("Caddy", "caddy", 8443)
TRAEFIK = Proxy("Traefik", "traefik", 9443)
NGINX = Proxy("nginx", "nginx", 7443)
PROXIES = (SHOAL, CADDY, TRAEFIK, NGINX)


class HttpsCluster:
    """A cluster with the proxies, their backend, and a task that the load generators run next to."""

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
        route = ("--route", f"{HOST}:{WEB_PORT},tls-secret=certificate,tls-key-secret=key")
        nginx = ("nginx", "-c", "/etc/nginx.conf")
        self.bed.serve("web", "w2", "--network", NETWORK, *route, command=nginx)
        backend = f"{self.bed.task_address('web')}:{WEB_PORT}"
        self.start_caddy(backend)
        self.start_traefik(backend)
        self.start_nginx(backend)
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
            "\tlog {\n\t\toutput stdout\n\t}\n"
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
            "--accesslog.bufferingsize=100",
            "--global.checknewversion=false",
            "--global.sendanonymoususage=false",
        )

    def start_nginx(self, backend: str) -> None:
        """Like Shoal, it uses all CPUs, keeps its connections open and writes its log in batches."""
        (self.files / "nginx.conf").write_text(f"""
            daemon off; user root; worker_processes auto; error_log stderr;
            events {{ worker_connections 4096; }}
            http {{
              access_log /dev/stdout combined buffer=64k flush=20ms;
              keepalive_requests 100000000;
              upstream web {{ server {backend}; keepalive 64; keepalive_requests 100000000; }}
              server {{
                listen {NGINX.port} ssl http2 reuseport;
                ssl_protocols TLSv1.2 TLSv1.3;
                ssl_certificate {MOUNT}/certificate.pem;
                ssl_certificate_key {MOUNT}/key.pem;
                location / {{
                  proxy_pass http://web;
                  proxy_http_version 1.1;
                  proxy_set_header Connection "";
                  proxy_set_header Host $host;
                  proxy_set_header X-Forwarded-For $remote_addr;
                  proxy_set_header X-Forwarded-Host $host;
                  proxy_set_header X-Forwarded-Proto $scheme;
                }}
              }}
            }}
        """)
        self.start_peer(NGINX, "-c", f"{MOUNT}/nginx.conf")

    def start_peer(self, proxy: Proxy, *arguments: str) -> None:
        """Runs a binary of this machine as a task. The image has nginx's libraries; the others need none."""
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
        # Clients send the URL's host as the TLS server name, so that name must resolve.
        script = 'mount --bind "$0" /etc/hosts && exec "$@"'
        resolving = ("unshare", "--mount", "sh", "-c", script, str(self.files / "hosts"))
        url = f"https://{HOST}:{proxy.port}/"
        return str(self.bed.beside("client", *resolving, *client, url, timeout=timeout))

    def client(self, proxy: Proxy, seconds: int) -> Client:
        return lambda command: self.request(proxy, *command, timeout=seconds + GRACE)


def https(cluster: HttpsCluster, samples: Samples, runs: int, seconds: int) -> None:
    """Puts each load on the proxies in turn."""
    processes = {proxy: cluster.bed.processes(proxy.service) for proxy in PROXIES}
    for proxy, pids in processes.items():
        samples.add(f"https idle memory: {proxy.name}", private_mib(pids))
        http1(cluster.client(proxy, WARM_UP_SECONDS), WARM_UP_SECONDS)
    for (name, load), _, (proxy, pids) in product(LOADS.items(), range(runs), processes.items()):
        before = sum(map(cpu_seconds, pids))
        result = load(cluster.client(proxy, seconds), seconds)
        used = sum(map(cpu_seconds, pids)) - before
        samples.add(f"{name} requests: {proxy.name}", result.per_second)
        samples.add(f"{name} CPU: {proxy.name}", 1e6 * used / result.requests)
        if result.p99_ms is not None:
            samples.add(f"{name} p99: {proxy.name}", result.p99_ms)
    time.sleep(IDLE_SECONDS)
    for proxy, pids in processes.items():
        samples.add(f"https memory after load: {proxy.name}", private_mib(pids))
        if "GET" not in cluster.bed.cli("service", "logs", "--tail", "100", proxy.service):
            raise RuntimeError(f"{proxy.name} wrote no access log, so the results are not comparable")


def private_mib(pids: list[int]) -> float:
    """Returns the anonymous memory of processes, counting the pages that they share once."""
    lines = (line for pid in pids for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines())
    return sum(int(line.split()[1]) for line in lines if line.startswith("Pss_Anon:")) / 1024


def peer_versions() -> list[str]:
    """Returns the report's lines about the other proxies."""
    lines = ["- nginx: " + run("dpkg-query", "--show", "--showformat=${Version}", "nginx").strip()]
    for proxy in (CADDY, TRAEFIK):
        if shutil.which(proxy.service):
            version = run(proxy.service, "version").removeprefix("Version:").split()[0]
            lines.append(f"- {proxy.name}: {version}")
    return lines
