"""Starts the installed Chromium."""

import contextlib
import shutil

from cluster import WORKER_ADDRESS
from playwright.sync_api import sync_playwright


@contextlib.contextmanager
def launch():
    """Yields a headless browser, in which names under .test resolve to the demo's proxy."""
    path = shutil.which("chromium")
    assert path, "chromium is not on PATH: apt-get install chromium"
    rules = f"--host-resolver-rules=MAP *.test {WORKER_ADDRESS}, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
    args = ["--disable-gpu", "--disable-quic", "--no-proxy-server", rules]
    with sync_playwright() as playwright, playwright.chromium.launch(executable_path=path, args=args) as it:
        yield it
