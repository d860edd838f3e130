"""The guests, the files that they get, and the checks that several scenarios share."""

import functools
import http.server
import threading
from pathlib import Path

from guest import GATEWAY, Guest, create_lan, eventually, run

EXAMPLE = Path(__file__).resolve().parents[2] / "deploy/example"
IMAGE = "example:base"
MARKER = "a-page-that-must-not-travel-in-clear"
# The host serves the work directory here.
FILES = f"http://{GATEWAY}:8000"


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class Rig:
    """The work directory has images/, base.tar, and packages: two versions in old/ and new/, and arm64/."""

    def __init__(self, work, scratch):
        self.work, self.ca = work, scratch / "ca.pem"
        create_lan()
        handler = functools.partial(QuietHandler, directory=work)
        server = http.server.ThreadingHTTPServer((GATEWAY, 8000), handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.manager = Guest(1, work / "images/bookworm-amd64", scratch)
        self.worker = Guest(2, work / "images/trixie-amd64", scratch)
        self.guests = [self.manager, self.worker]
        # The guests that have containers in a Linux bridge.
        self.bridged = []
        # It runs only during its own scenarios.
        self.arm64 = Guest(3, work / "images/trixie-arm64", scratch)

    def download(self, guest, pattern):
        """Copies one file of the work directory to a guest, and returns its path there."""
        [path] = self.work.glob(pattern)
        guest.sh(f"curl -fsSO {FILES}/{path.relative_to(self.work)}")
        return f"/root/{path.name}"

    def check_site(self, guest):
        """Requests the stack's route from outside, verifying the certificate."""
        resolve = f"example.test:443:{guest.address}"
        assert curl("--cacert", self.ca, "--resolve", resolve, "https://example.test/") == MARKER

    def check_mesh(self):
        """Requests the page of a task on the worker through the manager's ingress port."""
        assert curl(f"http://{self.manager.address}:9090/") == MARKER

    def check_outbound(self):
        self.manager.expect(f"shoal exec client timeout 20 wget -qO- {FILES}/new/SHA256SUMS", "install.sh")

    def check_bridge(self, guest):
        """Requests a container's page from outside and from its neighbor, which also connects outward."""
        assert curl(f"http://{guest.address}:6060/") == MARKER
        get = "timeout 20 wget -qO-"
        requests = f"{get} http://server/ && {get} {FILES}/new/SHA256SUMS"
        guest.expect(f"shoal exec peer sh -c '{requests}'", MARKER, "install.sh")

    def wait_for_traffic(self):
        """Waits until routes, the routing mesh, bridges and outbound connections work."""
        for guest in self.guests:
            eventually(self.check_site, guest)
        eventually(self.check_mesh)
        eventually(self.check_outbound)
        for guest in self.bridged:
            eventually(self.check_bridge, guest)


def curl(*args):
    return run("curl", "--noproxy", "*", "-fsS", "--max-time", "10", *args)
