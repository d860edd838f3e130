"""release_probe.py VERSION HOST:PORT...: prints the monotonic time at which all have served that version."""

import contextlib
import sys
import time
from functools import partial
from http.client import HTTPConnection, HTTPException

from cluster import wait

POLL_SECONDS = 0.02
# Short, because a SYN that is dropped while a task is replaced is only retransmitted after a second.
REQUEST_TIMEOUT_SECONDS = 0.2
DEADLINE_SECONDS = 90


def serves(address: str, version: str) -> bool:
    try:
        with contextlib.closing(HTTPConnection(address, timeout=REQUEST_TIMEOUT_SECONDS)) as connection:
            connection.request("GET", "/version")
            return connection.getresponse().read() == version.encode()
    except (OSError, HTTPException):
        return False


def main() -> None:
    version, *addresses = sys.argv[1:]
    print("ready", flush=True)
    for address in addresses:
        try:
            wait(partial(serves, address, version), DEADLINE_SECONDS, POLL_SECONDS)
        except TimeoutError:
            sys.exit(f"{address} did not serve version {version} within {DEADLINE_SECONDS} s")
    print(time.monotonic())


if __name__ == "__main__":
    main()
