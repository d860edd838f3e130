"""Networks, addresses, name resolution and published ports."""

from client import Response, wait_until
from session import Session, fields

from .containers import names as container_names

CREATE = "POST /networks/create"
# Sends a line to each client of port 80.
SERVER = "exec nc -ll -p 80 -e echo hello"
# Keeps queries for unknown names inside the container.
LOCAL_DNS = {"Dns": ["127.0.0.1"], "DnsSearch": ["."]}
FIXED_PORT = 18080


def create(s: Session, name: str, **config) -> str:
    return s.good(CREATE, {"Name": name, "CheckDuplicate": True} | config, creates=name, note=name).json["Id"]


def subnet(cidr: str, **config) -> dict:
    return {"Driver": "default", "Config": [{"Subnet": cidr} | config]}


def network_store(s: Session) -> None:
    s.good("GET /networks", view=lambda it: {"by name": {network["Name"]: network for network in it.json}})
    plain = create(s, "plain")
    ipam = subnet("10.213.1.0/24", Gateway="10.213.1.254", IPRange="10.213.1.128/25")
    mtu = {"com.docker.network.driver.mtu": "1400"}
    create(s, "full", Driver="bridge", Internal=True, IPAM=ipam, Labels={"tier": "db"}, Options=mtu)
    s.good("GET /networks/plain")
    s.good("GET /networks/full")
    s.good(f"GET /networks/{plain[:12]}", view=fields("Name"))
    s.bad("GET /networks/absent")
    s.bad("GET /networks/plain", scope="swarm")
    for filters in [
        {"dangling": ["true"]},
        {"driver": ["bridge"]},
        {"id": [plain[:12]]},
        {"label": ["tier=db"]},
        {"name": ["ul"]},
        {"scope": ["local"]},
        {"type": ["builtin"]},
        {"type": ["custom"]},
    ]:
        s.good("GET /networks", view=names, filters=filters)
    s.bad("GET /networks", filters={"nope": ["x"]})
    s.bad("GET /networks", filters={"type": ["nope"]})
    for note, config in {
        "duplicate": {"Name": "plain"},
        "predefined": {"Name": "bridge"},
        "second host network": {"Driver": "host"},
        "overlay without a cluster": {"Driver": "overlay"},
        "invalid subnet": {"IPAM": subnet("10.213.2.0/33")},
        "overlapping subnet": {"IPAM": subnet("10.213.1.0/24")},
        "gateway outside the subnet": {"IPAM": subnet("10.213.2.0/24", Gateway="10.213.3.1")},
    }.items():
        s.bad(CREATE, {"Name": "other", "CheckDuplicate": True} | config, note=note)
    s.bad(CREATE, "{", note="truncated JSON")

    s.bad("DELETE /networks/bridge")
    s.bad("DELETE /networks/absent")
    s.bad("POST /networks/prune", filters={"nope": ["x"]})
    s.good("POST /networks/prune", filters={"until": ["1h"]})
    s.good("POST /networks/prune", filters={"label": ["tier"]})
    s.good("DELETE /networks/plain")
    s.good("GET /networks", view=names)


def connections(s: Session) -> None:
    with s.events("network"):
        create(s, "back", IPAM=subnet("10.213.4.0/24", Gateway="10.213.4.1"))
        endpoint = {"Aliases": ["db"], "IPAMConfig": {"IPv4Address": "10.213.4.10"}}
        networking = {"EndpointsConfig": {"back": endpoint}}
        s.run("server", SERVER, HostConfig={"NetworkMode": "back"} | LOCAL_DNS, NetworkingConfig=networking)
        s.inspect("server", "NetworkSettings.Networks", "NetworkSettings.IPAddress")
        s.run("client", HostConfig={"NetworkMode": "bridge"} | LOCAL_DNS)

        def connect(address: str) -> dict:
            return {"Container": "client", "EndpointConfig": {"IPAMConfig": {"IPv4Address": address}}}

        s.good("POST /networks/back/connect", connect("10.213.4.20"))
        s.good("GET /networks/back", view=fields("Containers"))
        s.good("GET /containers/client/json", view=addresses, note="connected")
        s.good("GET /containers/json", view=container_names, filters={"network": ["back"]})
        s.shell("client", "for host in server db server.back 10.213.4.10; do nc -w 5 $host 80; done")
        s.bad("POST /networks/back/connect", {"Container": "client"}, note="connected")
        s.bad("DELETE /networks/back", note="in use")
        s.good("POST /networks/prune")

        s.good("POST /networks/back/disconnect", {"Container": "client"})
        s.good("GET /containers/client/json", view=addresses, note="disconnected")
        s.shell("client", "ip addr | grep -c 10.213.4.20")
        s.bad("POST /networks/back/disconnect", {"Container": "client"}, note="disconnected")
        s.bad("POST /networks/back/connect", connect("10.213.4.10"), note="address in use")
        s.bad("POST /networks/back/connect", connect("10.213.5.10"), note="address outside the subnet")
        s.bad("POST /networks/host/connect", {"Container": "client"})
        for action in ("connect", "disconnect"):
            s.bad(f"POST /networks/absent/{action}", {"Container": "client"})
            s.bad(f"POST /networks/back/{action}", {"Container": "absent"}, note="absent container")

    s.create("later", HostConfig={"NetworkMode": "bridge"})
    s.good("POST /networks/back/connect", connect("10.213.4.30") | {"Container": "later"}, note="created")
    s.good("POST /networks/bridge/disconnect", {"Container": "later"})
    s.good("POST /containers/later/start")
    s.good("GET /containers/later/json", view=addresses)


def ports(s: Session) -> None:
    bindings = {"80/tcp": [{"HostIp": "127.0.0.1", "HostPort": str(FIXED_PORT)}]}
    host = {"NetworkMode": "bridge", "PortBindings": bindings}
    exposed = {"80/tcp": {}, "81/tcp": {}}
    s.run("fixed", SERVER, ExposedPorts=exposed, HostConfig=host)
    s.inspect("fixed", "NetworkSettings.Ports", "HostConfig.PortBindings")
    s.good("GET /containers/json", view=lambda it: [{"Ports": container["Ports"]} for container in it.json])
    s.observe("the fixed port", wait_until(lambda: s.engine.read_port(FIXED_PORT)))
    s.good("GET /containers/json", view=container_names, filters={"expose": ["81"]})
    s.create("rival", ExposedPorts=exposed, HostConfig=host)
    s.bad("POST /containers/rival/start")
    s.good("POST /containers/fixed/kill")
    s.inspect("fixed", "NetworkSettings.Ports", note="exited")

    s.run(
        "all",
        SERVER,
        ExposedPorts={"80/tcp": {}},
        HostConfig={"NetworkMode": "bridge", "PublishAllPorts": True},
    )
    s.inspect("all", "NetworkSettings.Ports")
    port = s.engine.get("/containers/all/json")["NetworkSettings"]["Ports"]["80/tcp"][0]["HostPort"]
    s.observe("the ephemeral port", wait_until(lambda: s.engine.read_port(int(port))))

    linked = {"NetworkMode": "bridge", "Links": ["all:web"]} | LOCAL_DNS
    s.run_to_exit("linked", "nc -w 5 web 80; env | grep ^WEB_ | sort", HostConfig=linked)
    s.inspect("linked", "HostConfig.Links")
    s.good("GET /containers/json", view=container_names)


def names(response: Response) -> list[str]:
    return sorted(network["Name"] for network in response.json)


def addresses(response: Response) -> dict:
    networks = response.json["NetworkSettings"]["Networks"]
    return {"Networks": {name: endpoint["IPAddress"] for name, endpoint in networks.items()}}


SCENARIOS = [network_store, connections, ports]
