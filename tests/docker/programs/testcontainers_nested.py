"""testcontainers, in a container with the engine's socket, reaches a sibling without any configuration."""

import os
import sys
from pathlib import Path

from docker import from_env
from support import expect

INSIDE = """
from urllib.request import urlopen
from testcontainers.core.container import DockerContainer
from testcontainers.core.wait_strategies import HttpWaitStrategy

web = DockerContainer("test:1", command=["sh", "-c", "echo hello >/data/index.html; exec httpd -f -h /data"])
with web.with_exposed_ports(80).waiting_for(HttpWaitStrategy(80).with_startup_timeout(30)):
    print(urlopen(f"http://{web.get_container_host_ip()}:{web.get_exposed_port(80)}/").read().decode())
"""

client, library = from_env(), os.environ["PYTHONPATH"]
# The image has no Python, so the container gets the host's.
directories = {path for path in ("/usr", "/lib", "/lib64", sys.base_prefix, library) if Path(path).exists()}
volumes = [f"{path}:{path}:ro" for path in directories]
volumes.append(os.environ["DOCKER_HOST"].removeprefix("unix://") + ":/var/run/docker.sock")
command = [os.path.realpath(sys.executable), "-B", "-c", INSIDE]
job = client.networks.create("job")
for network in ("bridge", "job"):
    variables = {"PYTHONPATH": library, "TESTCONTAINERS_RYUK_DISABLED": "true"}
    options = {"volumes": volumes, "environment": variables, "network": network}
    expect(client.containers.run("test:1", command, remove=True, **options).strip(), b"hello")
job.remove()
