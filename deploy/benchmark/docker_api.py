"""Docker's API, asked alike of our cluster and of a real Swarm: both through a manager's socket."""

import datetime
import http.client
import json
import re
import socket
import statistics
import subprocess
import time
import urllib.parse

SERVICES = 100
TASKS_OF_EACH = 10
CALLS = 50
# Clients wait for this long after a new task runs, to see whether it stays.
MONITOR_SECONDS = 1.0


class Connection(http.client.HTTPConnection):
    """HTTP over a socket of the file system."""

    def __init__(self, path):
        super().__init__("localhost", timeout=60)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


def call(path, method, target, body=None, timeout=60):
    """One call over a connection of its own, as command lines make it."""
    connection = Connection(path)
    connection.timeout = timeout
    try:
        sent = None if body is None else json.dumps(body)
        connection.request(method, f"/v1.41{target}", sent, {"Content-Type": "application/json"})
        response = connection.getresponse()
        answer = response.read()
        if response.status >= 300:
            raise RuntimeError(f"{method} {target}: {response.status} {answer.decode()}")
        return json.loads(answer) if answer.strip() else None
    finally:
        connection.close()


def listing(path, image, samples):
    """What `docker service ls` asks for, with many services. No node takes their tasks: it is the managers' speed."""
    for number in range(SERVICES):
        call(path, "POST", "/services/create", {
            "Name": f"many{number}", "Mode": {"Replicated": {"Replicas": TASKS_OF_EACH}},
            "TaskTemplate": {"ContainerSpec": {"Image": image},
                             "Placement": {"Constraints": ["node.hostname==nowhere"]}}})
    while len(call(path, "GET", "/tasks")) < SERVICES * TASKS_OF_EACH:
        time.sleep(0.1)
    taken = []
    for _ in range(CALLS):
        began = time.monotonic()
        services = call(path, "GET", "/services?status=true")
        taken.append((time.monotonic() - began) * 1000)
        if len(services) != SERVICES:
            raise RuntimeError(f"{len(services)} services are listed")
    samples.add("API: list services", statistics.median(taken))
    for number in range(SERVICES):
        call(path, "DELETE", f"/services/many{number}")


def creating(path, image, samples, runs):
    """How long after its task is stable `docker service create` returns."""
    for run in range(runs):
        name = f"awaited{run}"
        subprocess.run(["docker", "-H", f"unix://{path}", "service", "create", "--detach=false", "--quiet", "--name", name,
                        "--no-resolve-image", "--update-monitor", f"{MONITOR_SECONDS}s", "--stop-signal", "SIGKILL",
                        image, "/bin/sleep", "1000099"], check=True, capture_output=True, timeout=120)
        returned = time.time()
        wanted = urllib.parse.quote(json.dumps({"service": [name]}))
        task = call(path, "GET", f"/tasks?filters={wanted}")[0]
        samples.add("API: create returns", (returned - seconds(task["Status"]["Timestamp"]) - MONITOR_SECONDS) * 1000)
        call(path, "DELETE", f"/services/{name}")


def seconds(timestamp):
    """Seconds since 1970 of a time as docker writes it, which has up to nine digits after the point."""
    whole, fraction = re.fullmatch(r"([^.Z]+)(\.\d+)?Z", timestamp).groups()
    return datetime.datetime.fromisoformat(whole + "+00:00").timestamp() + float(fraction or 0)


def measure(path, image, samples, runs):
    """Both measures of one engine."""
    listing(path, image, samples)
    creating(path, image, samples, runs)
