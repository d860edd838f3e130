"""Takes the project in shop/ through Compose's commands, from `up` to `down`. Needs example-redis:1."""

import json
import os
import shutil
import signal
import subprocess
import sys
from datetime import datetime
from pathlib import Path

from support import TIMEOUT, docker, expect, get, inspect, wait_for

PORT = 8080
DB, MIGRATE, WEB, WORKER = (f"shop-{service}-1" for service in ("db", "migrate", "web", "worker"))


def ps(options: str = "") -> dict[str, dict]:
    rows = map(json.loads, docker(f"compose ps --format json {options}").splitlines())
    return {row["Name"]: row for row in rows}


def ids() -> dict[str, str]:
    return {name: row["ID"] for name, row in ps("--all").items()}


def time_of(container: str, field: str) -> datetime:
    return datetime.fromisoformat(inspect(container)["State"][field])


def objects() -> dict[str, list[str]]:
    return {noun: sorted(docker(f"{noun} -q").split()) for noun in ("ps -a", "network ls", "volume ls")}


def order(item: str) -> None:
    """Checks the path from web through db and a worker back to web."""
    wait_for(lambda: "+OK" in get(PORT, f"/cgi-bin/order?{item}")[1], True)
    wait_for(lambda: get(PORT, f"/receipts/{item}"), (200, f"shipped {item}"))


def up_builds_and_follows_the_conditions() -> None:
    docker("compose up --detach --build")
    rows = ps("--all")
    states = {name: (row["State"], row["Health"], row["ExitCode"]) for name, row in rows.items()}
    running = ("running", "", 0)
    expect(states, {DB: ("running", "healthy", 0), MIGRATE: ("exited", "", 0), WEB: running, WORKER: running})
    expect(set(ps()), {DB, WEB, WORKER})
    expect({(port["PublishedPort"], port["TargetPort"]) for port in rows[WEB]["Publishers"]}, {(PORT, 80)})
    expect(docker("compose port web 80"), f"0.0.0.0:{PORT}")
    expect([project["Name"] for project in json.loads(docker("compose ls --format json"))], ["shop"])
    times = [time_of(DB, "StartedAt"), time_of(MIGRATE, "StartedAt"), time_of(MIGRATE, "FinishedAt")]
    times.append(min(time_of(WEB, "StartedAt"), time_of(WORKER, "StartedAt")))
    expect(times, sorted(times))
    wait_for(lambda: get(PORT), (200, "welcome"))
    order("anchor")


def logs_exec_and_run_reach_the_services() -> None:
    wait_for(lambda: docker("compose logs --no-log-prefix worker"), "ready\nshipped anchor")
    expect(docker("compose logs --no-color --tail 1 migrate").split(), ["migrate-1", "|", "1"])
    expect(docker("compose exec -T db redis-cli lrange done 0 -1"), "anchor")
    script = "cat; echo $TO; exit 3"
    expect(docker(f"compose exec -T -e TO=you web sh -c '{script}'", stdin="to ", status=3), "to you")
    before = objects()
    expect(docker("compose run --rm -T --no-deps migrate redis-cli -h db -x echo", stdin="piped"), "piped")
    docker("compose run --rm -T --no-deps web sh -c 'exit 4'", status=4)
    wait_for(objects, before)


def a_second_up_recreates_nothing() -> None:
    def snapshot() -> tuple:
        return objects(), [time_of(name, "StartedAt") for name in (DB, WEB, WORKER)]

    before = snapshot()
    for options in ("", "--build"):
        docker(f"compose up --detach {options}")
        expect(snapshot(), before)
    # Each `up` starts the exited container again.
    expect(docker("compose exec -T db redis-cli get migrations"), "3")


def cp_copies_both_ways_and_restart_keeps_the_files() -> None:
    Path("note").write_text("copied\n")
    docker("compose cp note web:/site/note")
    docker("compose cp worker:/receipts/anchor receipt")
    expect(Path("receipt").read_text(), "shipped anchor\n")
    before, started = ids(), time_of(WEB, "StartedAt")
    docker("compose restart web worker")
    expect(ids(), before)
    assert time_of(WEB, "StartedAt") > started, "web was not restarted"
    wait_for(lambda: get(PORT, "/note"), (200, "copied"))
    order("buoy")


def scale_adds_and_removes_workers() -> None:
    def addresses() -> int:
        return docker("compose exec -T web nslookup -type=a worker.").count("Name:")

    first = ids()[WORKER]
    docker("compose scale --no-deps worker=3")
    expect(set(ps("worker")), {WORKER, "shop-worker-2", "shop-worker-3"})
    wait_for(addresses, 3)
    docker("compose scale --no-deps worker=1")
    expect({name: row["ID"] for name, row in ps("--all worker").items()}, {WORKER: first})
    wait_for(addresses, 1)


def a_changed_service_is_recreated_with_its_anonymous_volume() -> None:
    def volumes() -> list[tuple[str, str]]:
        return [(mount["Name"], mount["Destination"]) for mount in inspect(DB)["Mounts"]]

    before, mounted = ids(), volumes()
    expect([target for _, target in mounted], ["/data"])
    os.environ["DB_REVISION"] = "2"
    docker("compose up --detach")
    after = ids()
    expect(set(after), set(before))
    expect([name for name in after if after[name] != before[name]], [DB])
    expect(volumes(), mounted)
    expect(docker("compose exec -T db sh -c 'echo $REVISION; redis-cli lrange done 0 -1'"), "2\nbuoy\nanchor")
    # The worker lost its connection and exited, so this needs its restart policy.
    order("compass")


def watch_syncs_changes_and_deletions() -> None:
    log, page, before = Path("watch.log"), Path("web/site/news"), ids()
    command = ["docker", "compose", "watch", "--no-up"]
    with (
        log.open("w") as output,
        subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        ) as watch,
    ):
        try:
            wait_for(lambda: "Watch enabled" in log.read_text(), True)
            page.write_text("synced\n")
            wait_for(lambda: get(PORT, "/news"), (200, "synced"))
            page.unlink()
            wait_for(lambda: get(PORT, "/news")[0], 404)
        except AssertionError as error:
            error.add_note(log.read_text())
            raise
        finally:
            # The client runs Compose as a child.
            os.killpg(watch.pid, signal.SIGKILL)
            watch.wait(TIMEOUT)
    expect(ids(), before)


def main() -> None:
    shutil.copytree(Path(__file__).with_name("shop"), "shop")
    os.chdir("shop")
    before = objects()
    try:
        up_builds_and_follows_the_conditions()
        logs_exec_and_run_reach_the_services()
        a_second_up_recreates_nothing()
        cp_copies_both_ways_and_restart_keeps_the_files()
        scale_adds_and_removes_workers()
        a_changed_service_is_recreated_with_its_anonymous_volume()
        watch_syncs_changes_and_deletions()
    except AssertionError:
        for report in (["ps", "--all"], ["logs", "--tail=10"]):
            subprocess.run(["docker", "compose", *report], stdout=sys.stderr, timeout=TIMEOUT, check=False)
        raise
    inherited = inspect(DB)["Mounts"][0]["Name"]
    docker("compose down --volumes --rmi local")
    # The recreated db mounted its predecessor's volume by name, so dockerd keeps that one too.
    docker(f"volume rm {inherited}")
    expect(objects(), before)
    expect(docker("image ls -q shop-web"), "")


main()
