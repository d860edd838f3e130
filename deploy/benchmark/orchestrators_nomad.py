"""Nomad with the Docker driver, without TLS and ACLs."""

import json
from typing import Any

from cluster import wait
from orchestrators_cluster import Orchestrator, get
from orchestrators_images import IMAGE
from orchestrators_nodes import CONTROL

AGENT = "nomad agent -config /etc/nomad.json"
# No update check, no Consul or Vault, and no search for a cloud's metadata service.
COMMON = {
    "data_dir": "/var/lib/nomad",
    "disable_update_check": True,
    "disable_anonymous_signature": True,
    "consul": {"auto_advertise": False, "server_auto_join": False, "client_auto_join": False},
}
SERVER = {"server": {"enabled": True, "bootstrap_expect": 1}}
DENYLIST = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
CLIENT = {
    "client": {"enabled": True, "servers": [CONTROL], "options": {"fingerprint.denylist": DENYLIST}},
    "plugin": [{"docker": [{"config": [{"gc": [{"image": False}]}]}]}],
}
# 100 tasks with the default reservations (100 MHz, and 300 MB of memory and of disk) do not fit two workers.
JOB = """
job "{name}" {{
  group "web" {{
    count = {count}
    {update}
    ephemeral_disk {{ size = 110 }}
    task "web" {{
      driver = "docker"
      config {{ image = "{image}" }}
      resources {{
        cpu = 20
        memory = 64
      }}
    }}
  }}
}}
"""
# The other two do not wait between batches either. Nomad's default is 10 s.
IN_PAIRS = 'update {\n max_parallel = 2\n min_healthy_time = "0s"\n }'


class Nomad(Orchestrator):
    engine = "dockerd"
    engine_check = "test -S /run/docker.sock && docker version"
    load = "docker load --input"
    programs = ("nomad", "dockerd", "containerd", "runc")

    def configure(self) -> None:
        for node in self.nodes:
            advertise = {"advertise": dict.fromkeys(("http", "rpc", "serf"), node.address)}
            node.write(
                "/etc/nomad.json", {**COMMON, **advertise, **(SERVER if node is self.control else CLIENT)}
            )

    def start(self) -> None:
        # In the order of their dependencies, so that no client sits out a retry delay.
        self.control.start(AGENT)
        self.start_engines(self.workers)
        wait(lambda: api("status/leader"), 60)
        for node in self.workers:
            node.start(AGENT)
        wait(lambda: sum(map(is_ready, api("nodes"))) == len(self.workers), 120)

    def converged(self, name: str, count: int) -> bool:
        states = [allocation["ClientStatus"] for allocation in api(f"job/{name}/allocations")]
        rolling = any(deployment["Status"] == "running" for deployment in api(f"job/{name}/deployments"))
        return not rolling and [state for state in states if state != "complete"] == ["running"] * count

    def create(self, name: str, count: int, in_pairs: bool) -> str:
        self.update_block = IN_PAIRS * in_pairs
        return f"nomad job run -detach {self.write_job(name, count, 1)}"

    def update(self, name: str, count: int, version: int) -> str:
        return f"nomad job run {self.write_job(name, count, version)}"

    def scale(self, name: str, count: int) -> str:
        return f"nomad job scale -detach {name} {count}"

    def remove(self, name: str) -> str:
        return f"nomad job stop -detach {name}"

    def write_job(self, name: str, count: int, version: int) -> str:
        job = JOB.format(name=name, count=count, image=f"{IMAGE}:{version}", update=self.update_block)
        self.control.write(f"/tmp/{name}.hcl", job)
        return f"/tmp/{name}.hcl"


def api(path: str) -> Any:
    return json.loads(get(f"http://{CONTROL}:4646/v1/{path}"))


def is_ready(node: Any) -> bool:
    return bool(node["Status"] == "ready" and (node["Drivers"] or {}).get("docker", {}).get("Healthy"))
