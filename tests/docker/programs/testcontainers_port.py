"""testcontainers starts a container, waits for its port, and removes it."""

from docker import from_env
from support import expect, get, wait_for
from testcontainers.core.config import ConnectionMode, testcontainers_config
from testcontainers.core.container import DockerContainer
from testcontainers.core.network import Network
from testcontainers.core.wait_strategies import HttpWaitStrategy, LogMessageWaitStrategy, PortWaitStrategy

# Ryuk's image would need a registry.
testcontainers_config.ryuk_disabled = True
# The defaults on a host. If the tests run in a container, it would connect to the default gateway instead.
testcontainers_config.tc_host_override = "localhost"
testcontainers_config.connection_mode_override = ConnectionMode.docker_host

client = from_env()


def server() -> DockerContainer:
    script = "echo $GREETING >/data/index.html; echo serving; exec httpd -f -h /data"
    return DockerContainer("test:1", command=["sh", "-c", script]).with_env("GREETING", "hello")


def objects() -> tuple[list[str], list[str]]:
    networks = sorted(network.id for network in client.networks.list())
    return [container.id for container in client.containers.list(all=True)], networks


before = objects()

# It copies the file between create and start.
web = server().with_exposed_ports(80).with_copy_into_container(b"copied", "/data/file")
with web.waiting_for(PortWaitStrategy(80)):
    port = web.get_exposed_port(80)
    # dockerd's proxy accepts connections before the server listens.
    wait_for(lambda: get(port), (200, "hello"))
    expect(get(port, "/file"), (200, "copied"))
    expect(tuple(web.exec(["sh", "-c", "echo out; exit 3"])), (3, b"out\n"))
    expect(web.get_logs(), (b"serving\n", b""))
    labelled = client.containers.list(filters={"label": "org.testcontainers=true"})
    expect([container.id for container in labelled], [web.get_container_id()])
expect(objects(), before)

with Network() as network:
    web = server().with_exposed_ports(80).with_network(network).with_network_aliases("web")
    peer = server().with_network(network)
    with web.waiting_for(HttpWaitStrategy(80)), peer.waiting_for(LogMessageWaitStrategy("serving")):
        expect(tuple(peer.exec(["wget", "-qO-", "http://web/"])), (0, b"hello\n"))
expect(objects(), before)
