"""Visitors that behave like browsers, with cookies, keep-alive connections and a WebSocket. None retries."""

import base64
import contextlib
import os
import random
import re
import select
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPResponse
from http.cookiejar import CookieJar
from urllib.request import Request

from cluster import Cluster
from outages_client import fabric_threads
from rollouts_app import VERSION_HEADER
from rollouts_websocket import CLOSE, GOING_AWAY, TEXT, UPGRADE, accept_key, client_frame, read_frame

# At any time. A new one arrives when one leaves.
VISITORS = 4
TIMEOUT_SECONDS = 10
PAGE, ASSET, POST, HANDSHAKE, MESSAGE = "page", "asset", "POST", "WebSocket handshake", "WebSocket message"


@dataclass(frozen=True)
class Traffic:
    # Requests per second of all visitors together.
    rate: int
    # Of one visit. Long visits keep a WebSocket open for longer than a task drains.
    max_page_views: int = 10


@dataclass(frozen=True)
class Result:
    """The outcome of a request, or the failure of an open WebSocket."""

    kind: str
    # Unix time, to compare with the managers' timestamps.
    ended: float
    # The version that responded, or None if no task did.
    version: str | None
    error: str | None


class Stopped(Exception):
    """The load has ended."""


class Load:
    """The schedule and the results that the visitors of one site share."""

    def __init__(self, address: str, host: str, traffic: Traffic) -> None:
        self.address, self.host, self.traffic = address, host, traffic
        self.results: list[Result] = []
        # The time of each WebSocket's clean close by a task.
        self.closes: list[float] = []
        self.stop, self.lock, self.due = threading.Event(), threading.Lock(), time.monotonic()

    def await_turn(self) -> None:
        """Spaces requests evenly, so that the rate is the same whether pages load or fail."""
        with self.lock:
            due = self.due = max(self.due + 1 / self.traffic.rate, time.monotonic())
        if self.stop.wait(due - time.monotonic()):
            raise Stopped

    def record(self, kind: str, version: str | None, error: str | None) -> None:
        self.results.append(Result(kind, time.time(), version, error))

    def failures(self) -> list[Result]:
        return [result for result in self.results if result.error]


@contextlib.contextmanager
def browsing(cluster: Cluster, address: str, host: str, traffic: Traffic) -> Iterator[Load]:
    """Sends requests to a route, through the node at `address`."""
    load = Load(address, host, traffic)
    with fabric_threads(cluster) as threads:
        visits = [threads.submit(visit_repeatedly, load) for _ in range(VISITORS)]
        try:
            yield load
        finally:
            load.stop.set()
    for visit in visits:
        visit.result()


def visit_repeatedly(load: Load) -> None:
    with contextlib.suppress(Stopped):
        while True:
            with contextlib.closing(Visitor(load)) as visitor:
                for _ in range(random.randint(1, load.traffic.max_page_views)):
                    visitor.view_page()


class Visitor:
    """One browser session."""

    def __init__(self, load: Load) -> None:
        self.load, self.cookies = load, CookieJar()
        # A browser opens a second connection for the second asset, and one for the WebSocket.
        self.first, self.second, self.upgraded = (
            HTTPConnection(load.address, timeout=TIMEOUT_SECONDS) for _ in range(3)
        )
        # The response to the handshake, while the WebSocket is open.
        self.websocket: HTTPResponse | None = None

    def view_page(self) -> None:
        if (page := self.fetch(PAGE, self.first, "/")) is None:
            return
        script, stylesheet = re.findall(r'(?:src|href)="([^"]+)"', page.decode())
        self.fetch(ASSET, self.first, script)
        self.fetch(ASSET, self.second, stylesheet)
        self.fetch(POST, self.first, "/orders", b"item=1")
        if not self.websocket:
            self.open_websocket()

    def fetch(
        self, kind: str, connection: HTTPConnection, path: str, body: bytes | None = None
    ) -> bytes | None:
        """Returns the body of the response, or None if the request failed."""
        self.load.await_turn()
        self.echo()
        # A browser notices that the server has closed an idle connection, and does not use it.
        if connection.sock and select.select([connection.sock], [], [], 0)[0]:
            connection.close()
        try:
            response = self.send(connection, path, {"Accept": "text/html" if kind == PAGE else "*/*"}, body)
            content = response.read()
        except (OSError, HTTPException) as error:
            connection.close()
            self.load.record(kind, None, describe(error))
            return None
        return content if self.check(kind, response, HTTPStatus.OK) else None

    def send(
        self, connection: HTTPConnection, path: str, headers: dict[str, str], body: bytes | None = None
    ) -> HTTPResponse:
        request = Request(f"http://{self.load.host}{path}", body, headers | {"Host": self.load.host})
        self.cookies.add_cookie_header(request)
        connection.request(request.get_method(), path, body, dict(request.header_items()))
        response = connection.getresponse()
        self.cookies.extract_cookies(response, request)
        return response

    def check(self, kind: str, response: HTTPResponse, expected: HTTPStatus) -> bool:
        """Records a response, and returns whether it has the expected status."""
        error = None if response.status == expected else f"status {response.status}"
        self.load.record(kind, response.getheader(VERSION_HEADER), error)
        return error is None

    def open_websocket(self) -> None:
        self.load.await_turn()
        key = base64.b64encode(os.urandom(16)).decode()
        headers = UPGRADE | {"Sec-WebSocket-Key": key, "Sec-WebSocket-Version": "13"}
        try:
            response = self.websocket = self.send(self.upgraded, "/socket", headers)
            is_upgraded = response.status == HTTPStatus.SWITCHING_PROTOCOLS
            if is_upgraded and response.getheader("Sec-WebSocket-Accept") != accept_key(key):
                raise HTTPException("wrong Sec-WebSocket-Accept")
            if self.check(HANDSHAKE, response, HTTPStatus.SWITCHING_PROTOCOLS):
                return
        except (OSError, HTTPException) as error:
            self.load.record(HANDSHAKE, None, describe(error))
        self.close_websocket()

    def echo(self) -> None:
        """Exchanges a message if the WebSocket is open. After a close, the page view opens a new one."""
        if not self.websocket:
            return
        message = os.urandom(8).hex().encode()
        self.send_frame(TEXT, message)
        try:
            opcode, payload = read_frame(self.websocket.fp)
            if (opcode, payload) == (TEXT, message):
                return
            if opcode != CLOSE:
                raise ConnectionError("wrong echo")
            self.load.closes.append(time.time())
            self.send_frame(CLOSE, payload)
        except OSError as error:
            self.load.record(MESSAGE, None, describe(error))
        self.close_websocket()

    def send_frame(self, opcode: int, payload: bytes) -> None:
        # Only a read shows whether a connection that has ended was closed cleanly.
        with contextlib.suppress(OSError):
            self.upgraded.sock.sendall(client_frame(opcode, payload))

    def close_websocket(self) -> None:
        self.websocket = None
        self.upgraded.close()

    def close(self) -> None:
        if self.websocket:
            self.send_frame(CLOSE, GOING_AWAY)
        for connection in (self.first, self.second, self.upgraded):
            connection.close()


def describe(error: Exception) -> str:
    return f"{type(error).__name__}: {error}"
