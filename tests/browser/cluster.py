"""A development cluster without a link to the host. Neither it nor the browser can reach anything else."""

import contextlib
import ctypes
import os
import select
import signal
import subprocess
import time
from pathlib import Path

REPO = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", REPO / "target"))
SHOAL = os.environ.get("SHOAL_BIN", TARGET / "debug/shoal")
# The deadline of every wait, in seconds. It only ends tests that would hang.
TIMEOUT = 90
MANAGERS = {"m1": "10.88.0.11", "m2": "10.88.0.12", "m3": "10.88.0.13"}
WORKER_ADDRESS = "10.88.0.51"


class CommandFailed(Exception):
    pass


def wait_until(what, condition):
    """Polls until `condition` returns a true value, and returns that. Failed commands are retried."""
    deadline, failure = time.monotonic() + TIMEOUT, None
    while time.monotonic() < deadline:
        try:
            if value := condition():
                return value
        except CommandFailed as error:
            failure = error
        time.sleep(0.3)
    raise TimeoutError(f"timed out waiting until {what}") from failure


def run(*command, stdin="", env=None):
    done = subprocess.run(command, input=stdin, env=env, capture_output=True, text=True, timeout=3 * TIMEOUT)
    if done.returncode:
        raise CommandFailed(f"{command} exited with {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout.strip()


def enter_namespace(file):
    # os.setns needs Python 3.12.
    if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), 0):
        raise OSError(ctypes.get_errno(), f"cannot enter {file.name}")


class Cluster:
    """Three managers and one worker."""

    NAME = "uitest"
    RUN = Path("/run/shoal", NAME)
    # Contexts and tokens.
    HOME = TARGET / "browser/home"

    def __init__(self):
        self.env = {
            "PATH": os.environ["PATH"],
            "XDG_CONFIG_HOME": str(self.HOME),
            "SERVER_VARIABLE": "private-to-the-server",
        }

    def up(self):
        """Starts the daemons that are not running."""
        options = ["--managers=3", "--workers=1", "--subnet=10.88.0.0/24", "--no-host-link"]
        # A nearly full disk must not keep tasks from starting.
        options += [f"--daemon-arg=--{name}-threshold=100" for name in ("image-gc-high", "disk-pressure")]
        options += ["--daemon-arg=--alert-delay=8s"]
        run(SHOAL, "up", "--name", self.NAME, "--separate-images", *options, env=self.env)

    def down(self):
        run(SHOAL, "down", "--force", "--name", self.NAME, env=self.env)

    @contextlib.contextmanager
    def network(self):
        """Moves this thread, and the processes that it starts, to the bridge between the nodes."""
        with open("/proc/thread-self/ns/net") as host, open(self.RUN / "netns/fabric") as fabric:
            enter_namespace(fabric)
            try:
                run("ip", "link", "set", "lo", "up")
                yield
            finally:
                enter_namespace(host)

    def socket(self, node):
        return self.RUN / node / "shoal.sock"

    def shoal(self, *args, via="m1", stdin=""):
        """Runs a command as root."""
        return run(SHOAL, "-H", f"unix://{self.socket(via)}", *args, stdin=stdin, env=self.env)

    def shoal_as(self, user, *args):
        return run(SHOAL, "--context", user, *args, env=self.env)

    def create_user(self, name, *options):
        """Creates a user, and a context of the same name."""
        token = self.shoal("user", "create", "--quiet", *options, name)
        hosts = [f"--host={address}" for address in MANAGERS.values()]
        run(SHOAL, "context", "create", *hosts, "--token", "-", name, stdin=token, env=self.env)
        (self.HOME / f"{name}.token").write_text(token)

    def token(self, user):
        return (self.HOME / f"{user}.token").read_text()

    def inspect(self, kind, name, field):
        return self.shoal(kind, "inspect", "--format", "{{" + field + "}}", name)

    def task(self, service):
        """Returns the ID of a running task."""

        def running():
            rows = self.shoal("service", "ps", "--no-trunc", "--format={{.ID}} {{.CurrentState}}", service)
            return [row.split()[0] for row in rows.splitlines() if " Running" in row]

        return wait_until(f"{service} runs", running)[0]

    def last_change(self):
        """Returns the user and the RPC of the newest audit record."""
        return tuple(self.shoal("swarm", "audit", "--format={{.User}} {{.Call}}").splitlines()[-1].split())

    def log(self, task, line, via="m1"):
        """Appends a line to a task's log."""
        self.shoal("exec", task, "sh", "-c", 'echo "$0" >/proc/1/fd/1', line, via=via)

    def leader(self, via="m1"):
        rows = self.shoal("node", "ls", "--format={{.Hostname}} {{.ManagerStatus}}", via=via)
        return next((row.split()[0] for row in rows.splitlines() if row.endswith("Leader")), None)

    def kill(self, node):
        """Kills a node's daemon, and waits until it has exited."""
        process = os.pidfd_open(int((self.RUN / node / "daemon.pid").read_text().split()[0]))
        try:
            signal.pidfd_send_signal(process, signal.SIGKILL)
            assert select.select([process], [], [], TIMEOUT)[0], f"{node} did not exit"
        finally:
            os.close(process)

    @contextlib.contextmanager
    def dashboard(self, *options):
        """Runs `shoal OPTIONS dashboard`, and yields its login link."""
        command = [SHOAL, *options, "dashboard", "--no-browser"]
        with subprocess.Popen(command, env=self.env, stdout=subprocess.PIPE, text=True) as process:
            try:
                assert select.select([process.stdout], [], [], TIMEOUT)[0], "no link was printed"
                yield process.stdout.readline().strip()
            finally:
                process.kill()
