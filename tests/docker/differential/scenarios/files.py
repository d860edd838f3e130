"""The file system of a container: copying, changes and export."""

import base64
import json

from archives import listing, tar
from client import Response
from session import Session, fields

ARCHIVE = "/containers/app/archive"


def copying(s: Session) -> None:
    s.create("app", "cat /tmp/in/early; ln -s in/early /tmp/link; echo ready; exec sleep 1000")
    s.good(f"PUT {ARCHIVE}", tar({"in/": "", "in/early": "before the start\n"}), path="/tmp")
    s.good("POST /containers/app/start")
    s.await_log("app", "ready")
    s.logs("app")
    s.good(f"PUT {ARCHIVE}", tar({"owned": "text\n"}, uid=101, gid=102, mode=0o640), path="/tmp/in")
    s.shell("app", "stat -c '%u:%g %a %Y %s' /tmp/in/owned")
    for path in ("/tmp/in/early", "/tmp/in", "/tmp/link"):
        s.good(f"HEAD {ARCHIVE}", view=path_stat, path=path)
        s.good(f"GET {ARCHIVE}", view=listing, path=path)
    for method in ("HEAD", "GET", "PUT"):
        body = tar({"file": ""}) if method == "PUT" else None
        s.bad(f"{method} {ARCHIVE}", body, path="/absent")
        s.bad(f"{method} {ARCHIVE}", body)
        s.bad(f"{method} /containers/absent/archive", body, path="/")
    s.bad(f"PUT {ARCHIVE}", tar({"file": ""}), path="/tmp/in/early")
    s.bad(f"PUT {ARCHIVE}", tar({"in": "a file"}), path="/tmp", noOverwriteDirNonDir=1)
    s.bad(f"PUT {ARCHIVE}", b"not an archive" * 100, path="/tmp", note="not an archive")

    s.good("POST /containers/app/kill")
    s.good(f"PUT {ARCHIVE}", tar({"late": "after the exit\n"}), path="/tmp/in")
    s.good(f"GET {ARCHIVE}", view=listing, path="/tmp/in/.")
    s.create("sealed", HostConfig={"ReadonlyRootfs": True})
    s.bad("PUT /containers/sealed/archive", tar({"file": ""}), path="/tmp")


def changes_and_export(s: Session) -> None:
    s.create("untouched")
    s.good("GET /containers/untouched/changes")
    s.run_to_exit("app", "mkdir /new; echo 12345 > /new/file; echo x >> /etc/passwd; rm /etc/group")
    s.good("GET /containers/app/changes", view=lambda it: sorted(it.json, key=lambda change: change["Path"]))
    s.good("GET /containers/app/json", view=fields("SizeRw", "SizeRootFs"), size=1)
    s.good(
        "GET /containers/app/export", view=lambda it: listing(it, "new", "etc/passwd", "etc/group", "bin/sh")
    )
    s.bad("GET /containers/absent/changes")
    s.bad("GET /containers/absent/export")


def path_stat(response: Response) -> dict:
    stat = json.loads(base64.b64decode(response.headers["X-Docker-Container-Path-Stat"]))
    is_directory = stat["mode"] >> 31
    # The size of a directory depends on the file system.
    return stat | {"size": None} if is_directory else stat


SCENARIOS = [copying, changes_and_export]
