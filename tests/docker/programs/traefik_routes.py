"""Traefik routes to the containers and services that it finds by their labels.

Usage: traefik_routes.py STAGE. The stages run in this order:

  containers  on a node outside a cluster
  services    after `swarm init`
  restarted   after a restart of the daemon
  cleanup     removes the containers and services

TRAEFIK is the path of the binary, and SOCKET_SOURCE the source of its /var/run/docker.sock.
"""

import glob
import os
import shlex
import subprocess
import sys

from support import TIMEOUT, docker, get, wait_for

# The published ports of the Traefik that is a standalone container, and of the one that is a service.
CONTAINERS, SERVICES = 8081, 8082
SOURCES = {
    "/traefik": os.environ["TRAEFIK"],
    "/var/run/docker.sock": os.environ["SOCKET_SOURCE"],
    # conda-forge's binary needs the dynamic loader, but no library.
    **{loader: loader for loader in glob.glob("/lib*/ld-linux-*.so.?")},
}
BINDS = shlex.join(f"--mount=type=bind,src={src},dst={dst},readonly" for dst, src in SOURCES.items())
TRAEFIK = (
    "test:1 /traefik --global.checkNewVersion=false --global.sendAnonymousUsage=false "
    "--entryPoints.web.address=:80 --providers.providersThrottleDuration=100ms --log.level=INFO"
)


def backend(name: str, options: str) -> str:
    """Returns the arguments for a server that responds with its host name, at the host NAME.test."""
    return (
        f"--name {name} {options} --label traefik.enable=true "
        f"--label 'traefik.http.routers.{name}.rule=Host(`{name}.test`)' "
        f"--label traefik.http.services.{name}.loadbalancer.server.port=80 "
        "test:1 sh -c 'hostname >/data/index.html; exec httpd -f -h /data'"
    )


def run_container(name: str) -> None:
    docker("run -d " + backend(name, f"--hostname {name} --network edge --restart unless-stopped"))


def create_service(name: str, replicas: int) -> None:
    options = f"--hostname '{name}{{{{.Task.Slot}}}}' --network mesh --replicas {replicas}"
    docker("service create -d --no-resolve-image " + backend(name, options))


def wait_for_route(port: int, name: str, *hostnames: str) -> None:
    """Waits until requests for a host reach exactly these servers."""
    expected = {(200, hostname) for hostname in hostnames}
    wait_for(lambda: {get(port, host=f"{name}.test") for _ in range(2 * len(hostnames))}, expected)


def wait_for_no_route(port: int, name: str) -> None:
    wait_for(lambda: get(port, host=f"{name}.test"), (404, "404 page not found"))


def containers() -> None:
    docker("network create edge")
    run_container("early")
    docker(
        f"run -d --name proxy --network edge --restart unless-stopped -p {CONTAINERS}:80 {BINDS} {TRAEFIK} "
        "--providers.docker.exposedByDefault=false"
    )
    wait_for_route(CONTAINERS, "early", "early")
    # From here on, Traefik depends on events.
    run_container("late")
    wait_for_route(CONTAINERS, "late", "late")
    docker("stop late")
    wait_for_no_route(CONTAINERS, "late")


def services() -> None:
    docker("network create --driver overlay mesh")
    create_service("api", 1)
    docker("service update -d --replicas 2 api")
    docker(
        "service create -d --no-resolve-image --name gateway --network mesh --constraint node.role==manager "
        f"--publish mode=host,published={SERVICES},target=80 {BINDS} {TRAEFIK} "
        "--providers.swarm.exposedByDefault=false --providers.swarm.refreshSeconds=1"
    )
    wait_for_route(SERVICES, "api", "api1", "api2")
    wait_for_route(CONTAINERS, "early", "early")


def restarted() -> None:
    wait_for_route(CONTAINERS, "early", "early")
    wait_for_route(SERVICES, "api", "api1", "api2")
    # The old routes could be Traefik's cache. Changes show that it has reconnected.
    docker("start late")
    create_service("admin", 1)
    wait_for_route(CONTAINERS, "late", "late")
    wait_for_route(SERVICES, "admin", "admin1")
    docker("rm -f early")
    docker("service rm api")
    wait_for_no_route(CONTAINERS, "early")
    wait_for_no_route(SERVICES, "api")


def cleanup() -> None:
    docker("rm -f late proxy")
    docker("service rm admin gateway")


STAGES = {stage.__name__: stage for stage in (containers, services, restarted, cleanup)}

try:
    STAGES[sys.argv[1]]()
except AssertionError:
    for report in ("ps --all", "logs --tail=20 proxy", "service logs --tail=20 gateway"):
        subprocess.run(["docker", *report.split()], stdout=sys.stderr, timeout=TIMEOUT, check=False)
    raise
