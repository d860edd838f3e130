"""Runs a step as a user would: with a program, over the Docker API or in the dashboard."""

import contextlib
import http.client
import json
import os
import shlex
import subprocess
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from string import Template

from cluster import CallFailed, Cluster
from docker_api import Connection

# Seconds.
TIMEOUT = 180
API_METHODS = ("GET", "HEAD", "POST", "DELETE")


class Client:
    """A user on the manager m1, whose home and working directory is `directory`."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self.program, self.directory = cluster.program, directory
        self.docker_socket = f"{cluster.run}/m1/docker.sock"
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(directory),
            "SHOAL_HOST": f"unix://{cluster.run}/m1/shoal.sock",
            "DOCKER_HOST": f"unix://{self.docker_socket}",
        }
        self.variables: dict[str, str] = {}
        self.dashboard_host = self.dashboard_base = self.cookie = ""

    def execute(self, step: str, variable: str = "") -> None:
        try:
            text = Template(step).substitute(self.variables)
        except KeyError as error:
            raise CallFailed(f"the step that provides {error} failed") from None
        verb, _, rest = text.partition(" ")
        target, _, body = rest.partition(" ")
        if verb == "PAGE":
            page = self.dashboard_base + target[1:]
            output = request(self.dashboard(), "GET", page, "", {"Cookie": self.cookie})
        elif verb in API_METHODS:
            headers = {"Content-Type": "application/json"}
            output = request(Connection(self.docker_socket), verb, f"/v1.45{target}", body, headers)
        else:
            output = self.run(text)
        if variable:
            self.variables[variable] = (
                json.loads(output)["Id"] if verb in API_METHODS else output.decode().strip()
            )

    def run(self, text: str) -> bytes:
        line, _, stdin = text.partition(" < ")
        program, *words = shlex.split(line)
        done = subprocess.run(
            [self.program if program == "shoal" else program, *words],
            input=stdin.encode(),
            capture_output=True,
            cwd=self.directory,
            env=self.environment,
            timeout=TIMEOUT,
        )
        if done.returncode:
            raise CallFailed(f"exit code {done.returncode}: {(done.stderr or done.stdout).decode()[-300:]}")
        return done.stdout

    def dashboard(self) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(self.dashboard_host, timeout=TIMEOUT)

    @contextlib.contextmanager
    def logged_in(self) -> Iterator[None]:
        """Runs `shoal dashboard`, and redeems its login link."""
        command, null = (self.program, "dashboard", "--no-browser"), subprocess.DEVNULL
        with subprocess.Popen(
            command, env=self.environment, stdin=null, stdout=subprocess.PIPE, stderr=null, text=True
        ) as server:
            try:
                link = urllib.parse.urlsplit(server.stdout.readline().strip() if server.stdout else "")
                if not link.netloc:
                    raise CallFailed("shoal dashboard printed no login link")
                self.dashboard_host = link.netloc
                headers = {
                    "Origin": f"http://{link.netloc}",
                    "Content-Type": "application/x-www-form-urlencoded",
                }
                with contextlib.closing(self.dashboard()) as connection:
                    connection.request("POST", link.path, link.query, headers)
                    response = connection.getresponse()
                    self.dashboard_base = response.getheader("Location", "/")
                    self.cookie = response.getheader("Set-Cookie", "").partition(";")[0]
                yield
            finally:
                server.kill()


def request(
    connection: http.client.HTTPConnection, method: str, target: str, body: str, headers: dict[str, str]
) -> bytes:
    """Returns the whole body of a 2xx response, and closes the connection."""
    with contextlib.closing(connection):
        try:
            connection.request(method, target, body or None, headers)
            response = connection.getresponse()
            content = response.read()
        except http.client.HTTPException as error:
            raise CallFailed(f"invalid response: {error!r}") from error
    if response.status >= 300:
        raise CallFailed(f"status {response.status}: {content[:300].decode(errors='replace')}")
    return content
