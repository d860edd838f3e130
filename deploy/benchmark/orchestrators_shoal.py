"""Shoal with its default settings, apart from the disk thresholds."""

from cluster import wait
from isolation import SHOAL_CONFIG
from orchestrators_cluster import Orchestrator
from orchestrators_images import IMAGE
from orchestrators_nodes import CONTROL


class Shoal(Orchestrator):
    engine = "shoal daemon --config /etc/shoal/config.toml"
    engine_check = "shoal info"
    load = "shoal image load --input"
    programs = ("shoal",)

    def configure(self) -> None:
        for node in self.nodes:
            node.write("/etc/shoal/config.toml", SHOAL_CONFIG)

    def start(self) -> None:
        self.start_engines(self.nodes)
        self.control.run(f"shoal swarm init --advertise-addr {CONTROL} --availability drain")
        token = self.control.run("shoal swarm join-token --quiet worker").strip()
        for node in self.workers:
            node.run(f"shoal swarm join --advertise-addr {node.address} --token {token} {CONTROL}:2377")
        wait(lambda: self.control.run("shoal node ls").count("Ready") == len(self.nodes))

    def converged(self, name: str, count: int) -> bool:
        return f"{count}/{count}" in self.control.run(f"shoal service ls --filter name={name}").split()

    def create(self, name: str, count: int, in_pairs: bool) -> str:
        options = f"--name {name} --replicas {count}" + " --update-parallelism 2" * in_pairs
        return f"shoal service create --detach --no-resolve-image {options} {IMAGE}:1"

    def update(self, name: str, count: int, version: int) -> str:
        return f"shoal service update --no-resolve-image --image {IMAGE}:{version} {name}"

    def scale(self, name: str, count: int) -> str:
        return f"shoal service scale --detach {name}={count}"

    def remove(self, name: str) -> str:
        return f"shoal service rm {name}"
