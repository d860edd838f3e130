"""Scenarios: a local network on each node. Later scenarios check it behind firewalls and after reboots."""

from rig import IMAGE, MARKER

CREATE = "shoal network create -d bridge --subnet 172.21.0.0/24 app"


def a_network_from_before_the_cluster_is_local(rig):
    # On a manager, this command would create a cluster network.
    rig.manager.sh(CREATE)
    rig.manager.expect("shoal network inspect -f '{{.Scope}}' app", "local")


def local_networks_are_linux_bridges(rig):
    start = "shoal run -d --init --restart unless-stopped --network app"
    serve = f"sh -c 'echo {MARKER} >/tmp/index.html; exec httpd -f -h /tmp'"
    rig.worker.sh(CREATE)
    for node in rig.guests:
        node.sh(f"{start} --name server -p 6060:80 {IMAGE} {serve}")
        node.sh(f"{start} --name peer {IMAGE} sleep 1000000")
        node.expect("ip address show type bridge", "172.21.0.1/24")
        rig.bridged.append(node)
    rig.wait_for_traffic()
