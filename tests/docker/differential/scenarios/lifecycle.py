"""The state changes of a container."""

from client import Response
from session import Session

# Counts its starts in the writable layer, and handles signals.
SERVER = """
trap 'echo usr1' USR1; trap 'exit 7' TERM
echo run >> /runs; echo ready
while :; do sleep 1000 & wait; done
"""
# The limits in cgroup v2 or v1.
LIMITS = "cd /sys/fs/cgroup; cat memory.max pids.max memory/memory.limit_in_bytes pids/pids.max 2>/dev/null"


def start_and_stop(s: Session) -> None:
    s.create("app", SERVER, StopSignal="SIGTERM")
    s.good("POST /containers/app/stop", note="created")
    s.good("POST /containers/app/wait", note="created")
    s.bad("POST /containers/app/kill", note="created")
    s.good("POST /containers/app/start")
    s.good("POST /containers/app/start", note="running")
    s.await_log("app", "ready")
    s.good("POST /containers/app/kill", signal="USR1")
    s.await_log("app", "usr1")
    s.bad("POST /containers/app/kill", signal="NOPE")
    s.bad("POST /containers/app/stop", t="x")
    s.bad("DELETE /containers/app", note="running")
    s.good("POST /containers/app/stop")
    s.inspect("app", "State", note="stopped")
    s.good("POST /containers/app/stop", note="stopped")
    s.good("POST /containers/app/wait", note="stopped")

    s.good("POST /containers/app/restart", note="stopped")
    s.await_log("app", "ready", 2)
    s.good("POST /containers/app/restart", t=5)
    s.await_log("app", "ready", 3)
    s.inspect("app", "State", "RestartCount", note="restarted")
    s.shell("app", "cat /runs")
    s.good(
        "POST /containers/app/wait",
        condition="next-exit",
        during=lambda _: s.good("POST /containers/app/kill"),
    )
    s.good(
        "POST /containers/app/wait", condition="removed", during=lambda _: s.good("DELETE /containers/app")
    )
    for action in ("start", "stop", "restart", "kill", "wait", "pause", "unpause"):
        s.bad(f"POST /containers/app/{action}", note="removed")
    s.bad("DELETE /containers/app", note="removed")


def failed_starts(s: Session) -> None:
    for name, config in {
        "no-program": {"Cmd": ["absent"]},
        "not-executable": {"Cmd": ["/etc/passwd"]},
        "no-user": {"User": "absent"},
    }.items():
        s.create(name, **config)
        s.bad(f"POST /containers/{name}/start")
        s.inspect(name, "State")


def pause_and_rename(s: Session) -> None:
    s.create("other")
    s.bad("POST /containers/other/pause")
    with s.events("container"):
        s.run("app", Labels={"tier": "web"})
        s.bad("POST /containers/app/unpause", note="running")
        s.good("POST /containers/app/pause")
        s.inspect("app", "State", note="paused")
        s.good("GET /containers/json", view=statuses)
        s.bad("POST /containers/app/pause", note="paused")
        s.bad("POST /containers/app/start", note="paused")
        s.bad("POST /containers/app/exec", {"Cmd": ["true"]}, note="paused")
        s.bad("DELETE /containers/app", note="paused")
        s.good("POST /containers/app/unpause")
        s.inspect("app", "State", note="unpaused")

        for name in ("other", "app", "", "not valid"):
            s.bad("POST /containers/app/rename", name=name)
        s.good("POST /containers/app/rename", name="renamed")
        s.bad("POST /containers/app/rename", name="again")
        s.inspect("renamed", "Id", "Name")
        s.good("POST /containers/renamed/restart")
        s.good("DELETE /containers/renamed", force=1)


def update(s: Session) -> None:
    s.run("app", HostConfig={"Memory": 64 << 20, "MemorySwap": 64 << 20})
    changes = {
        "Memory": 96 << 20,
        "MemorySwap": 96 << 20,
        "CpuShares": 256,
        "NanoCpus": 500_000_000,
        "PidsLimit": 40,
        "RestartPolicy": {"Name": "unless-stopped"},
    }
    s.good("POST /containers/app/update", changes)
    s.shell("app", LIMITS)
    s.bad("POST /containers/app/update", {"Memory": 1000}, note="Memory")
    s.bad("POST /containers/app/update", {"Memory": 256 << 20}, note="Memory over MemorySwap")
    s.bad("POST /containers/app/update", {"CpuQuota": 5000}, note="CpuQuota with NanoCpus")
    s.bad("POST /containers/app/update", {"RestartPolicy": {"Name": "sometimes"}}, note="restart policy")
    s.bad("POST /containers/absent/update", {})
    s.good("POST /containers/app/stop")
    s.good("POST /containers/app/update", {"PidsLimit": 30}, note="stopped")
    s.inspect("app", "State.Status", *(f"HostConfig.{name}" for name in changes))
    s.good("POST /containers/app/start")
    s.shell("app", LIMITS)


def policies(s: Session) -> None:
    retry = {"RestartPolicy": {"Name": "on-failure", "MaximumRetryCount": 1}}
    s.run("failing", "echo run; exit 2", HostConfig=retry)
    s.await_state("failing", "gives up", lambda it: it["RestartCount"] > 0 and not it["State"]["Running"])
    s.inspect("failing", "State", "RestartCount")
    s.logs("failing")

    s.create("once", "exit 4", HostConfig={"AutoRemove": True})
    s.good(
        "POST /containers/once/wait",
        condition="removed",
        during=lambda _: s.good("POST /containers/once/start"),
    )
    s.bad("GET /containers/once/json")

    check = {"Test": ["CMD-SHELL", "echo fine"], "Interval": 300_000_000, "Retries": 2}
    s.run("checked", Healthcheck=check)
    s.await_state("checked", "is healthy", lambda it: it["State"]["Health"]["Status"] == "healthy")
    s.good("GET /containers/checked/json", view=health)
    s.good("GET /containers/json", view=statuses, filters={"health": ["healthy"]})


def statuses(response: Response) -> list[str]:
    return [f"{it['Names'][0]} {it['State']}: {it['Status']}" for it in response.json]


def health(response: Response) -> dict:
    state = response.json["State"]["Health"]
    return state | {"Log": state["Log"][-1], "Healthcheck": response.json["Config"]["Healthcheck"]}


SCENARIOS = [start_and_stop, failed_starts, pause_and_rename, update, policies]
