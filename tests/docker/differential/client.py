"""A minimal client of the Docker Engine API, including hijacked connections and WebSockets."""

import contextlib
import http.client
import json
import socket
import struct
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

VERSION = "/v1.41"
# For each read, and for each wait on a condition.
TIMEOUT_SECONDS = 15
UPGRADE = {"Connection": "Upgrade", "Upgrade": "tcp"}
WEBSOCKET = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Origin": "http://docker",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "ZGlmZmVyZW50aWFsdGVzdA==",
}
ERRORS = (OSError, http.client.HTTPException)


@dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def json(self) -> Any:
        return json.loads(self.body)

    @property
    def messages(self) -> list[dict]:
        """The objects of a stream of JSON lines."""
        return [json.loads(line) for line in self.body.splitlines() if line.strip()]


class Stream:
    """A request whose response head has arrived."""

    def __init__(self, connection: socket.socket, method: str):
        self.connection = connection
        self.response = http.client.HTTPResponse(connection, method=method)
        self.response.begin()
        self.status = self.response.status
        # http.client assumes that a 101 has no body.
        self.reader = self.response.fp if self.status == 101 else self.response

    def finish(self) -> Response:
        """Reads the rest of the body."""
        body, deadline = b"", time.monotonic() + TIMEOUT_SECONDS
        while chunk := self.reader.read1(1 << 16):
            body += chunk
            if time.monotonic() > deadline:
                raise TimeoutError("the response does not end")
        return Response(self.status, self.response.headers, body)

    def send_and_close(self, data: bytes) -> None:
        self.connection.sendall(data)
        self.connection.shutdown(socket.SHUT_WR)

    def send_websocket(self, data: bytes) -> None:
        """Sends one short binary frame, whose mask is zero."""
        self.connection.sendall(bytes([0x82, 0x80 | len(data), 0, 0, 0, 0]) + data)

    def receive_websocket(self) -> tuple[int, bytes]:
        """Returns the opcode and the payload of one short frame."""
        first, length = self.reader.read(2)
        return first & 0x0F, self.reader.read(length)


class Client:
    def __init__(self, path: Path):
        self.socket = path

    def connect(self) -> socket.socket:
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(TIMEOUT_SECONDS)
        try:
            connection.connect(str(self.socket))
        except OSError:
            connection.close()
            raise
        return connection

    @contextlib.contextmanager
    def open(self, request: str, body: Any = None, headers: dict | None = None, **query) -> Iterator[Stream]:
        """Sends `METHOD /PATH`. A body is an archive (bytes), literal JSON (str) or a value to encode."""
        method, path = request.split(" ")
        target = VERSION + path + (f"?{urlencode(query_pairs(query))}" if query else "")
        fields = {"Host": "docker"}
        if isinstance(body, bytes):
            fields["Content-Type"] = "application/x-tar"
        elif body is not None:
            fields["Content-Type"] = "application/json"
            body = (body if isinstance(body, str) else json.dumps(body)).encode()
        fields |= {"Content-Length": len(body or b""), **(headers or {})}
        head = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
        with self.connect() as connection:
            # The server may respond and close before it has read the body.
            with contextlib.suppress(BrokenPipeError):
                connection.sendall(f"{method} {target} HTTP/1.1\r\n{head}\r\n".encode() + (body or b""))
            stream = Stream(connection, method)
            with stream.response:
                yield stream

    def send(self, request: str, body: Any = None, headers: dict | None = None, **query) -> Response:
        with self.open(request, body, headers, **query) as stream:
            return stream.finish()

    def get(self, path: str, **query) -> Any:
        response = self.send(f"GET {path}", **query)
        if response.status != 200:
            raise http.client.HTTPException(f"GET {path}: {response.status} {response.body!r}")
        return response.json


def query_pairs(query: dict) -> list[tuple[str, str]]:
    """Repeats the name for each item of a list, and encodes a dict as JSON."""
    return [
        (name, json.dumps(item, separators=(",", ":")) if isinstance(item, dict) else str(item))
        for name, value in query.items()
        for item in (value if isinstance(value, list) else [value])
    ]


def demultiplex(data: bytes) -> dict[str, str]:
    """Splits a multiplexed stream into the text of each stream, whatever the frame boundaries are."""
    streams = {"stdout": "", "stderr": "", "unframed": ""}
    while len(data) >= 8 and data[:4] in (b"\1\0\0\0", b"\2\0\0\0"):
        kind, length = struct.unpack(">BxxxI", data[:8])
        streams["stdout" if kind == 1 else "stderr"] += data[8 : 8 + length].decode(errors="replace")
        data = data[8 + length :]
    return streams | {"unframed": data.decode(errors="replace")}


def wait_until(condition: Callable[[], Any], seconds: float = TIMEOUT_SECONDS) -> Any:
    """Polls until the condition is truthy or the time is up, and returns its last value."""
    deadline = time.monotonic() + seconds
    while not (value := condition()) and time.monotonic() < deadline:
        time.sleep(0.05)
    return value
