"""Volumes and mounts."""

from client import Response
from session import Session

from .containers import names as container_names

CREATE = "POST /volumes/create"


def volume_store(s: Session) -> None:
    s.good("GET /volumes")
    s.good(CREATE, {"Name": "plain"}, note="plain")
    s.good(CREATE, {"Name": "plain"}, note="again")
    s.good(CREATE, {"Name": "labelled", "Driver": "local", "Labels": {"tier": "db"}}, note="labelled")
    in_memory = {"type": "tmpfs", "device": "tmpfs", "o": "size=1m"}
    s.good(CREATE, {"Name": "memory", "DriverOpts": in_memory}, note="memory")
    s.good("GET /volumes/labelled")
    s.good("GET /volumes", filters={"name": ["mem"]})
    for filters in [
        {"dangling": ["true"]},
        {"dangling": ["false"]},
        {"driver": ["local"]},
        {"label": ["tier"]},
    ]:
        s.good("GET /volumes", view=names, filters=filters)
    s.bad("GET /volumes", filters={"nope": ["x"]})
    s.bad("GET /volumes", filters={"dangling": ["x"]})
    s.bad("GET /volumes/absent")
    s.bad(CREATE, {"Name": "not valid"}, note="invalid name")
    s.bad(CREATE, {"Name": "other", "DriverOpts": {"nope": "x"}}, note="unknown option")
    s.bad(CREATE, "{", note="truncated JSON")

    s.bad("DELETE /volumes/absent")
    s.good("DELETE /volumes/absent", force=1)
    s.bad("POST /volumes/prune", filters={"nope": ["x"]})
    s.good("POST /volumes/prune", filters={"label": ["tier=db"]})
    s.good("DELETE /volumes/plain")
    s.good(CREATE, {}, note="anonymous")
    s.good("POST /volumes/prune")
    s.good("GET /volumes", view=names)


def mounts(s: Session) -> None:
    binds = s.engine.binds
    (binds / "file").write_text("from the host\n")
    host = {
        "Binds": ["shared:/shared", f"{binds}:/host:ro"],
        "Mounts": [
            {"Type": "volume", "Source": "filled", "Target": "/etc", "VolumeOptions": {"Labels": {"a": "b"}}},
        ],
    }
    script = "echo kept > /shared/file; cat /host/file /etc/group; touch /host/file"
    s.run_to_exit("writer", script, Volumes={"/anonymous": {}}, HostConfig=host)
    s.inspect("writer", "Mounts", "Config.Volumes", "HostConfig.Binds", "HostConfig.Mounts")
    s.good("GET /volumes/filled")
    s.good("GET /volumes", view=names, filters={"dangling": ["false"]})
    s.good("GET /containers/json", view=container_names, all=1, filters={"volume": ["shared"]})
    s.bad("DELETE /volumes/shared", note="in use")
    s.bad("DELETE /volumes/shared", force=1, note="in use")
    s.good("POST /volumes/prune")

    s.run_to_exit("reader", "cat /shared/file; touch /shared/file", HostConfig={"VolumesFrom": ["writer:ro"]})
    s.inspect("reader", "Mounts")
    s.good("DELETE /containers/reader")
    s.good("DELETE /containers/writer", v=1)
    s.good("GET /volumes", view=names)

    for note, invalid in {
        "relative target": {"Binds": ["shared:relative"]},
        "invalid mode": {"Binds": ["shared:/a:nope"]},
        "duplicate target": {"Binds": ["shared:/a", "filled:/a"]},
        "absent bind source": {"Mounts": [{"Type": "bind", "Source": f"{binds}/absent", "Target": "/a"}]},
        "unknown mount type": {"Mounts": [{"Type": "nope", "Target": "/a"}]},
        "volumes from an absent container": {"VolumesFrom": ["absent"]},
    }.items():
        s.bad("POST /containers/create", s.config(HostConfig=invalid), note=note)


def volume_events(s: Session) -> None:
    with s.events("volume"):
        s.run("user", HostConfig={"Binds": ["data:/data"]})
        s.good("DELETE /containers/user", force=1)
        s.good("DELETE /volumes/data")


def names(response: Response) -> dict:
    return {"Names": [volume["Name"] for volume in response.json["Volumes"] or []]}


SCENARIOS = [volume_store, mounts, volume_events]
