"""Runs an unpacked dockerd in separate network, mount and PID namespaces."""

import contextlib
import json
import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from client import ERRORS, Client, wait_until
from engine import SetupError

START_SECONDS = 60
# PID 1 of the namespaces. dockerd and containerd write to the hidden directories whatever their options are,
# and the packages may be below one of those. With /sys/kernel/security hidden, dockerd loads no AppArmor
# profile into the host's kernel. `cat` exits when the test closes its pipe or is killed, and the kernel then
# kills the other processes.
INIT = """
mount --bind "$1" "$2/root"
for directory in /run /opt /etc/docker /var/lib /sys/kernel/security; do
  [ ! -d $directory ] || mount -t tmpfs tmpfs $directory
done
ip link set lo up
dockerd --config-file "$2/daemon.json" &
cat
"""


@contextlib.contextmanager
def running(root: Path) -> Iterator[Client]:
    """Provides a client of a new dockerd from the packages in `root`, and leaves nothing behind."""
    if not (root / "usr/sbin/dockerd").exists():
        raise SetupError(f"{root} has no usr/sbin/dockerd: `deploy/check long` unpacks it in target/dockerd")
    with tempfile.TemporaryDirectory(prefix="dockerd-") as name:
        directory = Path(name)
        mounted, log, client = directory / "root", directory / "log", Client(directory / "docker.sock")
        mounted.mkdir()
        (directory / "daemon.json").write_text(json.dumps(configuration(directory)))
        libraries = [mounted / it.parent.relative_to(root) for it in root.glob("**/libdevmapper.so*")]
        environment = {
            "PATH": f"{mounted}/usr/sbin:{mounted}/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "LD_LIBRARY_PATH": ":".join(map(str, libraries)),
        }
        unshare = ("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")
        with log.open("wb") as output:
            process = subprocess.Popen(
                (*unshare, "sh", "-ec", INIT, "init", root.resolve(), directory),
                env=environment,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        try:
            wait_until(lambda: process.poll() is not None or responds(client), START_SECONDS)
            if not responds(client):
                raise SetupError(f"dockerd did not start:\n{log.read_text(errors='replace')[-2000:]}")
            yield client
        finally:
            process.stdin.close()
            try:
                process.wait(START_SECONDS)
            finally:
                process.kill()
                remove_cgroups(directory.name)


def configuration(directory: Path) -> dict:
    return {
        "hosts": [f"unix://{directory}/docker.sock"],
        "data-root": f"{directory}/data",
        "deprecated-key-path": f"{directory}/key.json",
        "storage-driver": "overlay2",
        "exec-opts": ["native.cgroupdriver=cgroupfs"],
        "cgroup-parent": f"/{directory.name}",
    }


def responds(client: Client) -> bool:
    try:
        return client.send("GET /_ping").status == 200
    except ERRORS:
        return False


def remove_cgroups(name: str) -> None:
    root = Path("/sys/fs/cgroup")
    for parent in (root / name, *root.glob(f"*/{name}")):
        for directory, _, _ in os.walk(parent, topdown=False):
            os.rmdir(directory)
