"""The dashboard costs the cluster nothing while no page is open."""

import contextlib
import select
import socket
import socketserver
import threading
import uuid

from cluster import wait_until
from playwright.sync_api import expect


class Relay(socketserver.BaseRequestHandler):
    """Forwards a connection to the daemon's socket, and counts the bytes in both directions."""

    def handle(self):
        with socket.socket(socket.AF_UNIX) as daemon, contextlib.suppress(ConnectionError):
            daemon.connect(self.server.target)
            peers = {daemon: self.request, self.request: daemon}
            while True:
                for source in select.select(list(peers), [], [])[0]:
                    if not (data := source.recv(65536)):
                        return
                    self.server.bytes += len(data)
                    peers[source].sendall(data)


def test_no_rpc_remains_after_the_pages_are_closed(cluster, trial, local, new_tab, cleanup, tmp_path):
    trial()
    relay = cleanup.enter_context(socketserver.ThreadingUnixStreamServer(str(tmp_path / "s"), Relay))
    relay.target, relay.bytes = str(cluster.socket("m1")), 0
    threading.Thread(target=relay.serve_forever).start()
    cleanup.callback(relay.shutdown)
    link = cleanup.enter_context(cluster.dashboard("-H", f"unix://{relay.server_address}"))
    tab = new_tab()
    tab.log_in(link)
    for path in ("volumes", "services/trial_app", "services/trial_app/logs"):
        tab.open(path)
    tab.page.goto("about:blank")
    assert relay.bytes > 0

    # The chart of another dashboard is the clock: it must span more than the longest polling period.
    witness = local("viewer")

    def is_silent():
        before, news = relay.bytes, str(uuid.uuid4())
        witness.open("services/trial_app?range=live")
        cluster.shoal("service", "update", "--detach", f"--label-add=news={news}", "trial_app")
        cluster.log("trial_app.1", news)
        expect(witness.main).to_contain_text(news)
        line = witness.page.locator("#charts polyline").first
        wait_until("the chart has three samples", lambda: len(line.get_attribute("points").split()) >= 3)
        return relay.bytes == before

    wait_until("the connection is silent", is_silent)
