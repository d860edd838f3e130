"""The application of bench --rollouts, which runs in the tasks. The file `version` names its version.

GET /              a page that names this version's script and stylesheet
GET /assets/NAME   those two files; 404 for those of another version
POST /orders       echoes the body
GET /socket        a WebSocket that echoes each message
"""

import contextlib
import hashlib
import select
import signal
import socket
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from rollouts_websocket import CLOSE, GOING_AWAY, UPGRADE, accept_key, read_frame, server_frame

PORT = 8000
START_SECONDS = 10
# The version that responds to every request with 500.
BROKEN = "broken"
VERSION_HEADER = "X-Version"


class Server(ThreadingHTTPServer):
    # Closing the server waits for its connections.
    daemon_threads = False
    request_queue_size = 128

    def __init__(self, version: str, stop: socket.socket) -> None:
        super().__init__(("", PORT), Handler)
        self.version, self.stop = version, stop
        script, style = f'console.log("{version}");', f'body::after {{ content: "{version}" }}'
        script_path, style_path = hashed_path(script, "js"), hashed_path(style, "css")
        page = f'<script src="{script_path}"></script><link rel="stylesheet" href="{style_path}">'
        self.files = {
            "/": ("text/html", page),
            script_path: ("text/javascript", script),
            style_path: ("text/css", style),
        }

    def await_input(self, source: socket.socket) -> bool:
        """Waits until a socket is readable. Returns False if it is idle and the server is stopping."""
        return source in select.select([source, self.stop], [], [])[0]


class Handler(BaseHTTPRequestHandler):
    server: Server
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    # Limits the wait for the rest of a request, and for the reply to a close frame.
    timeout = 5

    def handle(self) -> None:
        self.close_connection = False
        with contextlib.suppress(ConnectionError):
            while not self.close_connection and self.server.await_input(self.connection):
                self.handle_one_request()

    def do_GET(self) -> None:
        if self.server.version == BROKEN:
            self.respond(HTTPStatus.INTERNAL_SERVER_ERROR)
        elif self.path == "/socket":
            self.echo_messages()
        elif self.path in self.server.files:
            self.respond(HTTPStatus.OK, *self.server.files[self.path])
        else:
            self.respond(HTTPStatus.NOT_FOUND)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        if self.server.version == BROKEN:
            self.respond(HTTPStatus.INTERNAL_SERVER_ERROR)
        else:
            self.respond(HTTPStatus.OK, body=body)

    def echo_messages(self) -> None:
        self.close_connection = True
        accept = {"Sec-WebSocket-Accept": accept_key(self.headers["Sec-WebSocket-Key"])}
        self.send_head(HTTPStatus.SWITCHING_PROTOCOLS, UPGRADE | accept)
        while self.server.await_input(self.connection):
            opcode, payload = read_frame(self.rfile)
            self.wfile.write(server_frame(opcode, payload))
            if opcode == CLOSE:
                return
        self.wfile.write(server_frame(CLOSE, GOING_AWAY))
        while read_frame(self.rfile)[0] != CLOSE:
            pass

    def respond(self, status: HTTPStatus, content_type: str = "text/plain", body: str = "") -> None:
        content = body.encode()
        self.send_head(status, {"Content-Type": content_type, "Content-Length": str(len(content))})
        self.wfile.write(content)

    def send_head(self, status: HTTPStatus, headers: dict[str, str]) -> None:
        self.send_response_only(status)
        for name, value in (headers | {VERSION_HEADER: self.server.version}).items():
            self.send_header(name, value)
        self.end_headers()


def hashed_path(content: str, extension: str) -> str:
    return f"/assets/app.{hashlib.sha256(content.encode()).hexdigest()[:12]}.{extension}"


def main() -> None:
    # `stop` is readable from SIGTERM on, which wakes every thread that waits for input.
    stop, trigger = socket.socketpair()
    signal.signal(signal.SIGTERM, lambda *_: trigger.close())
    if select.select([stop], [], [], START_SECONDS)[0]:
        return
    with Server(Path("version").read_text(), stop) as server:
        while server.await_input(server.socket):
            server.handle_request()


if __name__ == "__main__":
    main()
