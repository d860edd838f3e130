"""Logs, attach and exec."""

from client import UPGRADE, WEBSOCKET, Response, Stream, wait_until
from session import Session, fields, output

STREAMS = {"stream": 1, "stdin": 1, "stdout": 1, "stderr": 1}


def logs(s: Session) -> None:
    s.run_to_exit("both", "echo one; echo two >&2; echo three; printf partial")
    s.logs("both", stderr=0)
    s.logs("both", stdout=0, timestamps=1)
    s.logs("both", follow=1)
    s.logs("both", tail=0)
    s.logs("both", since=4_000_000_000)
    s.logs("both", until=1)
    s.bad("GET /containers/both/logs")
    s.bad("GET /containers/both/logs", stdout=1, since="x")
    s.bad("GET /containers/absent/logs", stdout=1)
    s.good("POST /containers/both/attach", view=output, logs=1, stdout=1, stderr=1)

    s.run_to_exit("terminal", "echo one; echo two >&2; echo three", Tty=True)
    s.logs("terminal", tail=2)
    s.create("silent", HostConfig={"LogConfig": {"Type": "none"}})
    s.bad("GET /containers/silent/logs", stdout=1)


def attach(s: Session) -> None:
    def start_and_write(stream: Stream) -> None:
        s.good("POST /containers/filter/start")
        stream.send_and_close(b"input\n")

    s.create("filter", "cat; echo end >&2; exit 5", OpenStdin=True, StdinOnce=True, AttachStdin=True)
    s.good(
        "POST /containers/filter/attach", headers=UPGRADE, during=start_and_write, view=hijacked, **STREAMS
    )
    s.good("POST /containers/filter/wait")
    s.bad("POST /containers/absent/attach", headers=UPGRADE | {"Connection": "close"}, **STREAMS)

    def resize_and_write(stream: Stream) -> None:
        s.good("POST /containers/terminal/start")
        s.good("POST /containers/terminal/resize", h=30, w=100)
        s.bad("POST /containers/terminal/resize", h="x", w=100)
        stream.connection.sendall(b"go\n")

    s.create("terminal", "read line; stty size", OpenStdin=True, Tty=True)
    s.bad("POST /containers/terminal/resize", h=30, w=100, note="created")
    s.good(
        "POST /containers/terminal/attach", headers=UPGRADE, during=resize_and_write, view=hijacked, **STREAMS
    )
    s.bad("POST /containers/absent/resize", h=30, w=100)


def websocket(s: Session) -> None:
    s.run("echo", "cat", OpenStdin=True)
    request = "GET /containers/echo/attach/ws"
    with s.engine.open(request, headers=WEBSOCKET, **STREAMS) as stream:
        if stream.status == 101:
            stream.send_websocket(b"hello\n")
            opcode, payload = stream.receive_websocket()
            s.observe("WebSocket frame", {"opcode": opcode, "payload": payload.decode()})
        head = Response(stream.status, stream.response.headers, b"")
        s.record(True, request, request, head, lambda it: it.headers["Sec-WebSocket-Accept"])
    s.bad("GET /containers/absent/attach/ws", headers=WEBSOCKET, **STREAMS)


def execs(s: Session) -> None:
    def create(name: str, script: str, **config) -> str:
        config = {"Cmd": ["/bin/sh", "-c", script], "AttachStdout": True, "AttachStderr": True} | config
        return "/exec/" + s.good("POST /containers/app/exec", config, creates=name, note=name).json["Id"]

    def await_exit(path: str) -> None:
        wait_until(lambda: s.engine.get(f"{path}/json")["ExitCode"] is not None)

    s.create("app", Env=["A=1"])
    s.bad("POST /containers/app/exec", {"Cmd": ["true"]}, note="created")
    s.good("POST /containers/app/start")
    s.bad("POST /containers/app/exec", {}, note="no command")
    s.bad("POST /containers/absent/exec", {"Cmd": ["true"]})

    script = "cat; id -u; pwd; echo $A $B >&2; exit 6"
    piped = create("piped", script, AttachStdin=True, User="web", WorkingDir="/tmp", Env=["B=2"])
    s.good(f"GET {piped}/json", note="created")
    s.inspect("app", "ExecIDs")
    s.good(
        f"POST {piped}/start",
        {},
        headers=UPGRADE,
        during=lambda it: it.send_and_close(b"in\n"),
        view=hijacked,
    )
    await_exit(piped)
    s.good(f"GET {piped}/json", note="exited")
    s.bad(f"POST {piped}/start", {"Detach": True}, note="exited")

    def resize_and_write(stream: Stream) -> None:
        s.observe("the first output of a terminal", stream.reader.readline().decode())
        s.good(f"POST {terminal}/resize", h=30, w=100)
        s.bad(f"POST {terminal}/resize", h="x", w=100)
        s.good(f"GET {terminal}/json", view=fields("Running", "ExitCode", "ProcessConfig.tty"))
        stream.connection.sendall(b"go\n")

    terminal = create("terminal", "echo 0123456789; read line; stty size", AttachStdin=True, Tty=True)
    s.good(f"POST {terminal}/start", {"Tty": True}, headers=UPGRADE, during=resize_and_write, view=hijacked)

    detached = create("detached", "echo done > /mark", AttachStdout=False, AttachStderr=False)
    s.good(f"POST {detached}/start", {"Detach": True})
    await_exit(detached)
    s.shell("app", "cat /mark")

    missing = create("missing", "", Cmd=["absent"])
    s.good(f"POST {missing}/start", {}, view=lambda it: b"executable file not found" in it.body)
    await_exit(missing)
    s.good(f"GET {missing}/json", view=fields("Running", "ExitCode"))

    s.bad("POST /exec/absent/start", {})
    s.bad("POST /exec/absent/resize", h=30, w=100)
    s.bad("GET /exec/absent/json")


def hijacked(response: Response) -> dict:
    return output(response) | {name: response.headers[name] for name in ("Content-Type", "Upgrade")}


SCENARIOS = [logs, attach, websocket, execs]
