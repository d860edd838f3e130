"""The measurements of bench --monitoring, on a cluster of m1 and w1."""

import random
import time
from pathlib import Path

from cluster import DATA_FOLDER, SLEEP, wait
from harness import MB, timed
from images_cluster import CURL, ImageCluster, run
from measures import cpu_seconds
from network_bed import WEB_PORT
from network_measures import CONNECTIONS, requests_each_second
from samples import Samples
from volumes_measures import memory_growth

SEARCH = "Log search, s"
REQUESTS = "Requests per second with the access log"
IDLE = {"m1": "Idle leader, % of a core", "w1": "Idle worker, % of a core"}

IMAGE = "tools:1"
# Larger than zstd's window, so that repeating the corpus does not improve compression.
CORPUS_MB = 20
NEEDLE = "upstream timed out"
# One period of the load history.
IDLE_SECONDS = 60
LOGGED, UNLOGGED = "logged.bench.test", "unlogged.bench.test"


def write_corpus(path: Path) -> None:
    """Writes an application's log, in which one line has the needle."""
    numbers = random.Random(1)
    with path.open("w", encoding="ascii") as file:
        size = file.write(f"level=error msg={NEEDLE}\n")
        while size < CORPUS_MB * MB:
            size += file.write(
                f"level=info request={numbers.getrandbits(64):016x} method=GET "
                f"path=/api/orders/{numbers.randrange(100_000)} status=200 "
                f"duration_ms={numbers.randrange(500)} user={numbers.randrange(10_000)} msg=request served\n"
            )


def create(cluster: ImageCluster, name: str, *args: str) -> None:
    """Creates a service on w1, and waits until it runs, or until a job has ended."""
    options = ("--constraint", "node.hostname==w1", "--stop-signal", "SIGKILL")
    cluster.cli("service", "create", "-q", "--name", name, *options, *args)


def idle(cluster: ImageCluster, samples: Samples) -> None:
    """Measures the daemons with a task to sample, and an alert channel so that health is evaluated."""
    create(cluster, "sleeper", IMAGE, *SLEEP)
    # The address is in m1's own network namespace, and a healthy cluster sends nothing.
    with_url = ("sh", "-c", 'echo http://127.0.0.1:9/ | "$@"', "sh")
    run(*with_url, *shoal(cluster), "alert", "channel", "create", "--type", "webhook", "--url-stdin", "bench")
    before = {node: cpu_seconds(cluster.base.daemon(node)) for node in IDLE}
    start = time.monotonic()
    time.sleep(IDLE_SECONDS)
    for node, title in IDLE.items():
        used = cpu_seconds(cluster.base.daemon(node)) - before[node]
        samples.add(title, 100 * used / (time.monotonic() - start))


def search(cluster: ImageCluster, ours: Samples, baseline: Samples, runs: int, megabytes: int) -> None:
    """Searches the archive of a removed job, alternating with zstd and grep on the same files."""
    copies = megabytes // CORPUS_MB
    # Leaves room for the whole log before it is compressed.
    cluster.cli("swarm", "update", "--log-retention", f"7d,max-size={4 * megabytes + 1000}m")
    # The pause lets compression keep up, because a full spool drops files.
    script = f"for i in $(seq {copies}); do cat /corpus; sleep 0.3; done"
    create(cluster, "writer", "--mode", "replicated-job", IMAGE, "sh", "-c", script)
    cluster.cli("service", "rm", "writer")
    files = compressed_logs(Path(DATA_FOLDER, cluster.base.name, "w1"))
    commands = [
        (ours, (*shoal(cluster), "service", "logs", "--raw", "--grep", NEEDLE, "writer")),
        (baseline, ("sh", "-c", 'zstd -dc "$@" | grep "$0"', NEEDLE, *files)),
    ]
    with memory_growth(cluster, ours):
        for samples, command in commands * runs:
            seconds, output = timed(command)
            if (found := output.count(NEEDLE)) != copies:
                raise RuntimeError(f"{samples.system} found {found} of {copies} lines")
            samples.add(SEARCH, seconds)


def compressed_logs(data: Path) -> list[str]:
    """Waits until a node has compressed all of its logs, and returns the files."""
    uncompressed = ("-path", "*/logs/*.json", "-o", "-path", "*/log-archive/spool/*.json")
    wait(lambda: not run("find", str(data), "-xdev", *uncompressed), 300, 0.5)
    return sorted(run("find", str(data), "-xdev", "-name", "*.json.zst").splitlines())


def access_log(cluster: ImageCluster, ours: Samples, baseline: Samples, runs: int, seconds: int) -> None:
    """Loads two routes of m1's proxy in turn. Without TLS, the log has its largest share of the cost."""
    routes = (f"--route={LOGGED}:{WEB_PORT},tls=off", f"--route={UNLOGGED}:{WEB_PORT},tls=off,access-log=off")
    create(cluster, "web", *routes, IMAGE, "nginx", "-c", "/etc/nginx.conf")
    address = cluster.cli("node", "inspect", "--format", "{{.Status.Addr}}", "m1").strip()

    def request(host: str, *client: str) -> str:
        return run(*cluster.enter("w1"), *client, "-H", f"Host: {host}", f"http://{address}/")

    def load(host: str, duration: int) -> float:
        return float(requests_each_second(request(host, "wrk", "-t1", f"-c{CONNECTIONS}", f"-d{duration}s")))

    wait(lambda: all(request(host, *CURL, "--max-time", "5") for host in (LOGGED, UNLOGGED)), 60, 0.2)
    wait(lambda: cluster.cli("route", "logs", "--tail", "1", LOGGED), 10)
    load(UNLOGGED, 1)
    # The baseline runs first, because compression continues after a logged run.
    for samples, host in ((baseline, UNLOGGED), (ours, LOGGED)):
        for _ in range(runs):
            samples.add(REQUESTS, load(host, seconds))


def shoal(cluster: ImageCluster) -> tuple[str, ...]:
    """Returns the prefix that runs a command against m1."""
    return (cluster.base.program, "-H", f"unix://{cluster.base.run}/m1/shoal.sock")
