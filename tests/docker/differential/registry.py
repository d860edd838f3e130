"""An in-memory registry on a loopback address, so that no pull, push or search leaves the machine."""

import contextlib
import hashlib
import json
import re
import socket
import threading
import uuid
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

TLS_HANDSHAKE = b"\x16"
SEARCH_RESULT = {"name": "app", "description": "An application", "star_count": 3, "is_official": False}


@contextlib.contextmanager
def serving(listener: socket.socket) -> Iterator[str]:
    """Serves on an unbound socket, and provides HOST:PORT."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler, bind_and_activate=False) as server:
        server.socket.close()
        server.socket = listener
        listener.bind(server.server_address)
        listener.listen()
        # The media type and the content at each URL path.
        server.stored = {}
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield "{}:{}".format(*listener.getsockname())
        finally:
            server.shutdown()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            # Engines try TLS first.
            if self.connection.recv(1, socket.MSG_PEEK) == TLS_HANDSHAKE:
                self.connection.recv(1 << 16)
                self.connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
            else:
                super().handle()

    def log_message(self, *_) -> None:
        pass

    def do_GET(self) -> None:
        path = urlsplit(self.path).path
        if path in ("/v2/", "/v1/_ping"):
            self.respond(200, b"{}")
        elif path == "/v1/search":
            self.respond(200, json.dumps({"num_results": 1, "results": [SEARCH_RESULT]}).encode())
        elif found := self.server.stored.get(path):
            kind, content = found
            self.respond(200, content, {"Content-Type": kind, "Docker-Content-Digest": digest(content)})
        else:
            code = "MANIFEST_UNKNOWN" if "/manifests/" in path else "BLOB_UNKNOWN"
            error = {"code": code, "message": code.lower().replace("_", " ")}
            self.respond(404, json.dumps({"errors": [error]}).encode())

    do_HEAD = do_GET

    def do_POST(self) -> None:
        self.append(urlsplit(self.path).path + uuid.uuid4().hex)

    def do_PATCH(self) -> None:
        self.append(urlsplit(self.path).path)

    def do_PUT(self) -> None:
        url, stored = urlsplit(self.path), self.server.stored
        if "/manifests/" in url.path:
            kind, content = self.headers["Content-Type"], self.read_body()
            stored[url.path] = kind, content
        else:
            kind, content = "application/octet-stream", stored.pop(url.path)[1] + self.read_body()
            if parse_qs(url.query)["digest"] != [digest(content)]:
                self.respond(400, b'{"errors": [{"code": "DIGEST_INVALID"}]}')
                return
        path = re.sub("(uploads/)?[^/]*$", digest(content), url.path, count=1)
        stored[path] = kind, content
        self.respond(201, b"", {"Location": path, "Docker-Content-Digest": digest(content)})

    def append(self, upload: str) -> None:
        content = self.server.stored.get(upload, ("", b""))[1] + self.read_body()
        self.server.stored[upload] = "", content
        progress = {"Range": f"0-{max(len(content) - 1, 0)}", "Docker-Upload-UUID": upload.rpartition("/")[2]}
        self.respond(202, b"", {"Location": upload, **progress})

    def read_body(self) -> bytes:
        if self.headers["Transfer-Encoding"] != "chunked":
            return self.rfile.read(int(self.headers["Content-Length"] or 0))
        body = b""
        while length := int(self.rfile.readline(), 16):
            body += self.rfile.read(length + 2)[:-2]
        self.rfile.readline()
        return body

    def respond(self, status: int, body: bytes, headers: dict | None = None) -> None:
        self.send_response(status)
        defaults = {"Content-Type": "application/json", "Docker-Distribution-API-Version": "registry/2.0"}
        for name, value in {**defaults, "Content-Length": len(body), **(headers or {})}.items():
            self.send_header(name, str(value))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)


def digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"
