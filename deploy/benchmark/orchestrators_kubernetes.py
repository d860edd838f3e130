"""Kubernetes on containerd. The control plane has kubeadm's flags, but runs as processes, not static pods."""

import json
import re
import shlex
import ssl

from cluster import wait
from orchestrators_cluster import Orchestrator, get
from orchestrators_images import IMAGE, PAUSE_IMAGE
from orchestrators_nodes import CONTROL, SHARED, TOOLS

SOCKET = "/run/containerd/containerd.sock"
# Here and for the kubelet and kube-proxy: a negative OOM score needs a capability that sandboxes often lack.
CONTAINERD = f"""
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE_IMAGE}"
restrict_oom_score_adj = true
cni = {{ bin_dir = "{TOOLS}/orchestrators/conda/lib/cni" }}
"""
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "authentication": {"x509": {"clientCAFile": "/etc/kubernetes/pki/ca.crt"}},
    "clusterDNS": ["10.96.0.10"],
    "clusterDomain": "cluster.local",
    # As for Shoal, a full disk does not matter.
    "evictionHard": {"memory.available": "100Mi"},
    "imageGCHighThresholdPercent": 100,
    "failSwapOn": False,
    "oomScoreAdj": 0,
    "volumePluginDir": "/var/lib/kubelet/volume-plugins",
}
# The size of the conntrack table belongs to the whole machine.
PROXY = "kube-proxy --kubeconfig /etc/kubernetes/proxy.conf --conntrack-max-per-core 0 --oom-score-adj 0"
IN_PAIRS = json.dumps({"spec": {"strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 2}}}})


class Kubernetes(Orchestrator):
    engine = "containerd"
    engine_check = f"test -S {SOCKET} && ctr version"
    load = "ctr --namespace k8s.io images import"
    programs = ("kubelet", "etcd", "containerd", "runc")

    def configure(self) -> None:
        self.files = self.shared / "kubernetes"
        self.files.mkdir(exist_ok=True)
        for node in self.nodes:
            node.run(f"ln -s {SHARED}/kubernetes /etc/kubernetes")
        if not (self.files / "proxy.conf").exists():
            self.run_kubeadm()
        for index, node in enumerate(self.workers, 1):
            subnet = f"10.244.{index}.0/24"
            bridge = {
                "type": "bridge",
                "isDefaultGateway": True,
                "ipam": {"type": "host-local", "subnet": subnet},
            }
            network = {"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]}
            node.write("/etc/cni/net.d/pods.conflist", network)
            node.write("/etc/containerd/config.toml", CONTAINERD)
            node.write("/etc/kubelet.json", KUBELET)
            for other in set(self.nodes) - {node}:
                other.run(f"ip route add {subnet} via {node.address}")

    def run_kubeadm(self) -> None:
        """Writes certificates, kubeconfig files and manifests, which all clusters of a run share."""
        settings: dict[str, dict[str, object]] = {
            "InitConfiguration": {
                "localAPIEndpoint": {"advertiseAddress": CONTROL},
                "nodeRegistration": {"criSocket": f"unix://{SOCKET}"},
            },
            "ClusterConfiguration": {
                # Without it, kubeadm would look up the latest release on the internet.
                "kubernetesVersion": f"v{self.version('kubelet')}",
                "etcd": {"local": {"imageTag": self.version("etcd"), "dataDir": "/var/lib/etcd"}},
            },
        }
        documents = ({"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": k, **v} for k, v in settings.items())
        self.control.write("/etc/kubeadm.yaml", "".join(f"---\n{json.dumps(each)}\n" for each in documents))
        for phase in ("certs all", "kubeconfig all", "etcd local", "control-plane all"):
            self.control.run(f"kubeadm init phase {phase} --config /etc/kubeadm.yaml")
        users = {node.name: f"system:node:{node.name} --org system:nodes" for node in self.workers}
        for name, user in {**users, "proxy": "system:kube-proxy"}.items():
            config = self.control.run(
                f"kubeadm kubeconfig user --config /etc/kubeadm.yaml --client-name {user}"
            )
            (self.files / f"{name}.conf").write_text(config)

    def start(self) -> None:
        # In the order of their dependencies, so that no component sits out a retry delay.
        self.start_component("etcd")
        self.start_engines(self.workers)
        wait(lambda: self.control.run("ss -Hltn sport = 2379"), 60)
        self.start_component("kube-apiserver")
        trusted = ssl.create_default_context(cafile=self.files / "pki/ca.crt")
        wait(lambda: get(f"https://{CONTROL}:6443/readyz", trusted) == "ok", 120, 0.1)
        self.start_component("kube-controller-manager")
        self.start_component("kube-scheduler")
        for node in self.workers:
            node.start(f"kubelet --config /etc/kubelet.json --kubeconfig /etc/kubernetes/{node.name}.conf")
            node.start(PROXY)
        for node in self.workers:
            self.control.run(f"kubectl wait --timeout 120s --for create node/{node.name}")
        self.control.run("kubectl wait --timeout 120s --for condition=Ready nodes --all")

    def start_component(self, name: str) -> None:
        manifest = (self.files / f"manifests/{name}.yaml").read_text()
        self.control.start(shlex.join([name, *re.findall(r"^ +- (--\S+)$", manifest, re.MULTILINE)]))

    def converged(self, name: str, count: int) -> bool:
        pods = self.control.run(f"kubectl get pods --no-headers --selector app={name}").splitlines()
        return [pod.split()[1:3] for pod in pods] == [["1/1", "Running"]] * count

    def create(self, name: str, count: int, in_pairs: bool) -> str:
        patch = f" && kubectl patch deployment {name} --patch '{IN_PAIRS}'"
        return f"kubectl create deployment {name} --replicas {count} --image {IMAGE}:1" + patch * in_pairs

    def update(self, name: str, count: int, version: int) -> str:
        deployment = f"deployment/{name}"
        return f"kubectl set image {deployment} web={IMAGE}:{version} && kubectl rollout status {deployment}"

    def scale(self, name: str, count: int) -> str:
        return f"kubectl scale deployment/{name} --replicas {count}"

    def remove(self, name: str) -> str:
        return f"kubectl delete deployment/{name}"
