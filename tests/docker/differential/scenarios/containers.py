"""Creating, inspecting, listing and pruning containers."""

from client import Response
from session import Session, fields

CREATE = "POST /containers/create"


def defaults(s: Session) -> None:
    s.good(CREATE, {"Image": s.image, "Cmd": ["/bin/sleep", "1000"]}, name="plain", creates="plain")
    s.good("GET /containers/plain/json", note="created")
    s.good("GET /containers/json", all=1)
    s.good("POST /containers/plain/start")
    s.good("GET /containers/plain/json", note="running")
    s.good("GET /containers/json")
    s.shell("plain", "hostname; id; pwd; env | sort; grep CapEff /proc/self/status")
    s.good("POST /containers/plain/kill")
    s.good("GET /containers/plain/json", note="exited")
    s.good("GET /containers/json", all=1, size=1)
    s.bad("GET /containers/absent/json")


def options(s: Session) -> None:
    host = {
        "CapAdd": ["NET_ADMIN"],
        "CapDrop": ["MKNOD"],
        "CpuShares": 512,
        "Dns": ["127.0.0.1"],
        "DnsOptions": ["ndots:2"],
        "DnsSearch": ["example.test"],
        "ExtraHosts": ["db:10.213.9.9"],
        "GroupAdd": ["77"],
        "LogConfig": {"Type": "json-file", "Config": {"max-size": "1m"}},
        "Memory": 64 << 20,
        "MemorySwap": 128 << 20,
        "Mounts": [{"Type": "tmpfs", "Target": "/memory", "TmpfsOptions": {"SizeBytes": 1 << 20}}],
        "NetworkMode": "bridge",
        "OomScoreAdj": 100,
        "PidsLimit": 50,
        "ReadonlyRootfs": True,
        "RestartPolicy": {"Name": "on-failure", "MaximumRetryCount": 2},
        "SecurityOpt": ["no-new-privileges"],
        "ShmSize": 1 << 20,
        "Sysctls": {"net.core.somaxconn": "77"},
        "Tmpfs": {"/scratch": "size=1m"},
        "Ulimits": [{"Name": "core", "Soft": 1024, "Hard": 2048}],
    }
    config = {
        "Cmd": ["1000"],
        "Domainname": "example.test",
        "Entrypoint": ["/bin/sleep"],
        "Env": ["A=1", "EMPTY=", "UNSET"],
        "ExposedPorts": {"80/tcp": {}, "53/udp": {}},
        "Hostname": "box",
        "Labels": {"tier": "web", "empty": ""},
        "MacAddress": "02:00:00:00:00:07",
        "StopTimeout": 3,
        "User": "101:102",
        "WorkingDir": "/tmp",
    }
    s.run("full", HostConfig=host, **config)
    s.inspect("full", "Path", "Args", "Config", "Mounts", *(f"HostConfig.{name}" for name in host))
    s.inspect("full", "NetworkSettings.Ports", "NetworkSettings.MacAddress")
    s.shell("full", "hostname; id -u; id -G; pwd; env | sort; grep core /proc/1/limits")
    s.shell("full", "grep -E 'CapBnd|NoNewPrivs' /proc/1/status; cat /proc/1/oom_score_adj")
    s.shell(
        "full",
        "cat /proc/sys/net/core/somaxconn /sys/class/net/eth0/address; grep ^[a-z] /etc/resolv.conf | sort",
    )
    s.shell("full", "grep -w db /etc/hosts | xargs")
    s.shell("full", "touch /tmp/x /scratch/x; df -k /dev/shm /scratch /memory | grep -c 1024")

    lower = {"image": s.image, "cmd": "/bin/true", "labels": {"Key": "v"}, "env": None, "hostconfig": None}
    s.good(CREATE, lower | {"Unknown": 1}, name="lower", creates="lower")
    s.inspect("lower", "Config.Cmd", "Config.Labels", "Config.Env")


def shared_namespaces(s: Session) -> None:
    s.run("owner", Hostname="owner", HostConfig={"IpcMode": "shareable"})
    s.shell("owner", "echo shared > /dev/shm/file")
    modes = dict.fromkeys(("NetworkMode", "PidMode", "IpcMode"), "container:owner")
    s.run_to_exit("guest", "hostname; cat /proc/1/comm /dev/shm/file", HostConfig=modes)
    s.inspect("guest", "NetworkSettings.Networks", *(f"HostConfig.{name}" for name in modes))
    s.bad(
        CREATE, s.config(Hostname="x", HostConfig={"NetworkMode": "container:owner"}), note="two host names"
    )
    s.bad(CREATE, s.config(HostConfig={"PidMode": "container:absent"}), note="absent PID namespace")


def invalid_configs(s: Session) -> None:
    s.create("taken")
    s.bad(CREATE, s.config(), name="taken")
    s.bad(CREATE, s.config(), name="not valid")
    s.bad(CREATE, "{", note="truncated JSON")
    s.bad(CREATE, {}, note="empty")
    s.bad(CREATE, s.config(Image=s.absent_image), note="absent image")
    s.bad(CREATE, s.config(Image=f"{s.engine.registry}/UPPER"), note="invalid image name")
    s.bad(CREATE, s.config(Tty="yes"), note="wrong type")
    s.bad(CREATE, s.config(WorkingDir="relative"), note="WorkingDir")
    s.bad(CREATE, s.config(StopSignal="NOPE"), note="StopSignal")
    s.bad(CREATE, s.config(Env=["=x"]), note="Env")
    s.bad(CREATE, s.config(Healthcheck={"Test": ["CMD", "true"], "Interval": 5}), note="Healthcheck")
    for note, host in {
        "restart policy": {"RestartPolicy": {"Name": "sometimes"}},
        "retries with always": {"RestartPolicy": {"Name": "always", "MaximumRetryCount": 1}},
        "AutoRemove with always": {"AutoRemove": True, "RestartPolicy": {"Name": "always"}},
        "Memory": {"Memory": 1000},
        "MemorySwap": {"Memory": 64 << 20, "MemorySwap": 32 << 20},
        "NanoCpus with CpuQuota": {"NanoCpus": 10**9, "CpuQuota": 5000},
        "CpusetCpus": {"CpusetCpus": "x"},
        "OomScoreAdj": {"OomScoreAdj": 5000},
        "CapAdd": {"CapAdd": ["NOPE"]},
        "ExtraHosts": {"ExtraHosts": ["db"]},
        "PortBindings": {"PortBindings": {"80/tcp": [{"HostPort": "99999"}]}},
        "Runtime": {"Runtime": "absent"},
    }.items():
        s.bad(CREATE, s.config(HostConfig=host), note=note)
    s.good("GET /containers/json", all=1, view=names)


def listing(s: Session) -> None:
    first = s.create("first", Labels={"tier": "db", "keep": ""})
    s.run_to_exit("second", "exit 3", Labels={"tier": "web"})
    s.run("third", Labels={"tier": "web"}, ExposedPorts={"80/tcp": {}})
    s.good("GET /containers/json", view=names)
    s.good("GET /containers/json", view=names, limit=2)
    for filters in [
        {"ancestor": [s.image]},
        {"before": ["third"]},
        {"since": ["first"]},
        {"exited": ["3"]},
        {"health": ["none"]},
        {"id": [first[:12]]},
        {"is-task": ["false"]},
        {"label": ["tier"]},
        {"label": ["tier=db", "keep"]},
        {"label": {"tier=web": True}},
        {"name": ["^/f", "ird"]},
        {"network": ["none"]},
        {"status": ["created", "exited"]},
        {"status": ["running"], "label": ["tier=db"]},
    ]:
        s.good("GET /containers/json", view=names, all=1, filters=filters)
    for filters in [{"nope": ["x"]}, {"status": ["nope"]}, {"exited": ["x"]}, {"before": ["absent"]}, "{"]:
        s.bad("GET /containers/json", filters=filters)
    s.good(f"GET /containers/{first[:12]}/json", view=fields("Name"))

    s.bad("POST /containers/prune", filters={"nope": ["x"]})
    s.bad("POST /containers/prune", filters={"until": ["x"]})
    s.good("POST /containers/prune", filters={"until": ["1h"]})
    s.good("POST /containers/prune", filters={"label!": ["keep"]})
    s.good("POST /containers/prune")
    s.good("GET /containers/json", view=names, all=1)


def usage(s: Session) -> None:
    s.run("busy", HostConfig={"NetworkMode": "bridge", "Memory": 64 << 20, "MemorySwap": 64 << 20})
    s.create("idle")
    s.good("GET /containers/busy/top", view=processes)
    s.good("GET /containers/busy/top", view=processes, ps_args="-o pid,args")
    s.bad("GET /containers/busy/top", ps_args="-o args")
    s.bad("GET /containers/idle/top")
    s.bad("GET /containers/absent/top")
    once = {"stream": 0, "one-shot": 1}
    s.good("GET /containers/busy/stats", view=statistics, **once)
    s.good("GET /containers/idle/stats", view=fields("id", "name", "read", "memory_stats"), **once)
    s.bad("GET /containers/busy/stats", **once | {"stream": 1})
    s.bad("GET /containers/absent/stats", stream=0)


def names(response: Response) -> list[str]:
    return [" ".join(sorted(container["Names"])) for container in response.json]


def processes(response: Response) -> dict:
    return {"Titles": response.json["Titles"], "commands": [row[-1] for row in response.json["Processes"]]}


def statistics(response: Response) -> dict:
    """Keeps the values that are constant, and the types of the counters that `docker stats` reads."""
    stats = response.json
    cpu, memory = stats["cpu_stats"], stats["memory_stats"]
    counters = {
        "total_usage": cpu["cpu_usage"]["total_usage"],
        "system_cpu_usage": cpu["system_cpu_usage"],
        "usage": memory["usage"],
        **cpu["throttling_data"],
        **stats["networks"]["eth0"],
    }
    return {
        **{name: stats[name] for name in ("id", "name", "read")},
        "sections": dict.fromkeys(stats, True),
        "online_cpus": cpu["online_cpus"],
        "limit": memory["limit"],
        "pids": stats["pids_stats"]["current"],
        "counters": {name: type(value).__name__ for name, value in counters.items()},
    }


SCENARIOS = [defaults, options, shared_namespaces, invalid_configs, listing, usage]
