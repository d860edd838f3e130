"""Helpers for the scripts of this directory, which tests/tests/e2e/engine_programs.rs starts.

Each script runs in the network namespace of the engine that DOCKER_HOST names, with the image test:1 loaded
and a scratch directory as its working directory. The scripts pass against dockerd too.
"""

import http.client
import json
import shlex
import subprocess
import time
from collections.abc import Callable
from typing import Any

# Seconds, for a command or a condition.
TIMEOUT = 120


def docker(line: str, *, stdin: str = "", status: int = 0) -> str:
    """Runs the Docker client, checks its exit status, and returns its trimmed stdout."""
    command = ["docker", *shlex.split(line)]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == status, f"docker {line}: exit {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def inspect(container: str) -> dict[str, Any]:
    return json.loads(docker(f"container inspect {container}"))[0]


def get(port: int, path: str = "/", host: str = "localhost") -> tuple[int, str]:
    """Returns the status and the trimmed body of a response from a published port."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    try:
        connection.request("GET", path, headers={"Host": host})
        response = connection.getresponse()
        return response.status, response.read().decode().strip()
    finally:
        connection.close()


def expect(actual: object, expected: object) -> None:
    assert actual == expected, f"expected {expected!r}, got {actual!r}"


def wait_for(observe: Callable[[], object], expected: object) -> None:
    """Polls until `observe` returns the expected value. A failed command or request is retried."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            actual = observe()
        except (AssertionError, OSError, http.client.HTTPException) as error:
            actual = error
        if actual == expected:
            return
        assert time.monotonic() < deadline, f"expected {expected!r} within {TIMEOUT} s, got {actual!r}"
        time.sleep(0.2)
