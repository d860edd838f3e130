"""The clusters of the release benchmark: a manager and two workers, each with its own image store."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from builds_builders import BASE, Host
from images_cluster import PEER_PORT, docker_registry, run
from isolation import Engine, isolated_dockerd

PORT = 8080
# With a port in host mode, a response proves that this node runs the new code.
COMPOSE = f"""\
services:
  web:
    build: .
    stop_signal: SIGKILL
    ports: [{{target: {PORT}, published: {PORT}, mode: host}}]
    deploy: {{mode: global}}
"""
SWARM_SERVICE = ("--mode=global", "--stop-signal=SIGKILL", f"-p=target={PORT},published={PORT},mode=host")
# They exist only in the namespaces of the daemons.
SWARM_ADDRESSES = ["10.77.0.1", "10.77.0.2", "10.77.0.3"]
REGISTRY = f"{SWARM_ADDRESSES[0]}:{PEER_PORT}"


@dataclass(frozen=True)
class Target:
    """A running cluster."""

    # The prefix that runs a command on the nodes' network.
    enter: list[str]
    addresses: list[str]
    # Builds and deploys the project, and waits for the rollout. Version 0 creates the service.
    deploy: Callable[[int], object]


@contextlib.contextmanager
def shoal(host: Host, project: Path) -> Iterator[Target]:
    """Deploys with `stack deploy`."""
    cluster, file = host.cluster, project / "compose.yaml"
    file.write_text(COMPOSE)
    with cluster.started(2):
        cluster.cli("image", "load", "-q", "-i", str(host.oci_archive))
        addresses = cluster.cli("node", "inspect", "--format", "{{.Status.Addr}}", "m1", "w1", "w2").split()
        socket = f"unix://{cluster.base.run}/m1/shoal.sock"
        client = ("env", f"XDG_CACHE_HOME={host.directory}/cache", cluster.base.program, "-H", socket)
        command = (*client, "stack", "deploy", "-c", str(file), "app")
        yield Target(cluster.enter("m1"), addresses, lambda _: run(*command))


@contextlib.contextmanager
def swarm(host: Host, project: Path) -> Iterator[Target]:
    """Deploys with BuildKit, a registry on the manager, and `service update`."""
    with contextlib.ExitStack() as stack:
        nodes = []
        for address in SWARM_ADDRESSES:
            # The directory also names the node's cgroup.
            scratch = host.directory / f"{host.directory.name}-{address}"
            scratch.mkdir()
            nodes.append(stack.enter_context(isolated_dockerd(scratch, f"--insecure-registry={REGISTRY}")))
        connect(nodes)
        manager, *workers = nodes
        stack.enter_context(docker_registry(enter(manager), host.directory / "registry"))
        run(*manager.client, "swarm", "init", "--advertise-addr", SWARM_ADDRESSES[0])
        token = run(*manager.client, "swarm", "join-token", "-q", "worker").strip()
        for worker in workers:
            run(*worker.client, "swarm", "join", "--token", token, SWARM_ADDRESSES[0])
        manager.import_image(host.rootfs_archive, BASE)

        def deploy(version: int) -> None:
            image = f"{REGISTRY}/web:{version}"
            run("env", "DOCKER_BUILDKIT=1", *manager.client, "build", "-q", "-t", image, str(project))
            run(*manager.client, "push", "-q", image)
            if version == 0:
                run(*manager.client, "service", "create", "-q", "--name", "web", *SWARM_SERVICE, image)
            else:
                run(*manager.client, "service", "update", "-q", "--image", image, "web")

        yield Target(enter(manager), SWARM_ADDRESSES, deploy)


def connect(nodes: list[Engine]) -> None:
    """Gives each node an eth0. That of the first is a bridge, to which the others are attached."""
    ip = (*enter(nodes[0]), "ip", "link")
    run(*ip, "add", "eth0", "type", "bridge")
    for number, node in enumerate(nodes[1:]):
        peer = ("peer", "name", "eth0", "netns", str(node.network_namespace))
        run(*ip, "add", f"node{number}", "type", "veth", *peer)
        run(*ip, "set", f"node{number}", "master", "eth0", "up")
    # dockerd's firewall also filters bridged traffic.
    run(*enter(nodes[0]), "iptables", "-A", "FORWARD", "-i", "eth0", "-o", "eth0", "-j", "ACCEPT")
    for node, address in zip(nodes, SWARM_ADDRESSES, strict=True):
        run(*enter(node), "ip", "address", "add", f"{address}/24", "dev", "eth0")
        run(*enter(node), "ip", "link", "set", "eth0", "up")


def enter(node: Engine) -> list[str]:
    return ["nsenter", f"--net={node.network_namespace}"]
