"""Runs a command in the network namespace of a new dockerd, with DOCKER_HOST set.

Usage: with_dockerd.py DOCKERD_ROOT COMMAND...
"""

import os
import socket
import subprocess
import sys
from pathlib import Path

import dockerd


def main() -> int:
    with dockerd.running(Path(sys.argv[1])) as client:
        with client.connect() as connection:
            # The PID is the first field of the credentials.
            pid = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED)
        environment = {name: value for name, value in os.environ.items() if not name.startswith("DOCKER_")}
        environment["DOCKER_HOST"] = f"unix://{client.socket}"
        environment["DOCKER_CONFIG"] = str(client.socket.with_name("client"))
        return subprocess.call(("nsenter", "--net", f"--target={pid}", *sys.argv[2:]), env=environment)


if __name__ == "__main__":
    sys.exit(main())
