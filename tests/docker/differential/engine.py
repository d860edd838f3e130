"""An engine under test, with its base image and its registry."""

import contextlib
import ctypes
import hashlib
import json
import os
import socket
import struct
import tarfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import registry
from client import ERRORS, TIMEOUT_SECONDS, Client

PREDEFINED_NETWORKS = {"bridge", "host", "none"}
CLONE_NEWNET = 0x40000000


class SetupError(Exception):
    """The comparison cannot start."""


@dataclass(frozen=True)
class Image:
    """The base image of all scenarios."""

    archive: bytes
    name: str
    id: str

    @staticmethod
    def read(path: Path) -> "Image":
        with tarfile.open(path) as archive:
            manifest = json.load(archive.extractfile("manifest.json"))[0]
            digest = hashlib.sha256(archive.extractfile(manifest["Config"]).read()).hexdigest()
        return Image(path.read_bytes(), manifest["RepoTags"][0], f"sha256:{digest}")


class Engine(Client):
    def __init__(self, path: Path, image: Image, binds: Path):
        super().__init__(path)
        self.image = image
        # A directory for the sources of bind mounts.
        self.binds = binds
        # HOST:PORT, while the engine is prepared.
        self.registry = ""

    @contextlib.contextmanager
    def prepared(self) -> Iterator[None]:
        """Loads the base image and serves a registry. Rejects an engine with data that a prune would lose."""
        try:
            if self.get("/info")["Swarm"]["LocalNodeState"] != "inactive":
                raise SetupError(f"{self.socket} is in a cluster: use a new node")
            if found := [path for paths in self.objects() for path in paths]:
                raise SetupError(f"the test would remove these from {self.socket}; use a new node: {found}")
            loaded = self.send("POST /images/load", self.image.archive)
        except ERRORS as error:
            raise SetupError(f"cannot use {self.socket}: {error}") from error
        if loaded.status != 200 or b'"error"' in loaded.body:
            raise SetupError(f"cannot load the image into {self.socket}: {loaded.body!r}")
        self.binds.mkdir()
        with registry.serving(self.tcp_socket()) as self.registry:
            yield

    def objects(self) -> list[list[str]]:
        """Returns the API paths of all but the base image and the predefined networks, users first."""
        images = self.get("/images/json")
        tags = [tag for it in images for tag in it["RepoTags"] or [] if tag != "<none>:<none>"]
        return [
            [f"/containers/{it['Id']}" for it in self.get("/containers/json", all=1)],
            [
                f"/networks/{it['Id']}"
                for it in self.get("/networks")
                if it["Name"] not in PREDEFINED_NETWORKS
            ],
            [f"/volumes/{it['Name']}" for it in self.get("/volumes")["Volumes"] or []],
            [f"/images/{tag}" for tag in tags if tag != self.image.name],
            [f"/images/{it['Id']}" for it in images if it["Id"] != self.image.id],
        ]

    def clear(self) -> list[str]:
        """Removes what a scenario has created, and returns what remains."""
        with ThreadPoolExecutor(4) as pool:
            containers, *others = self.objects()
            list(pool.map(lambda path: self.send(f"DELETE {path}", force=1), containers))
        for paths in others:
            for path in paths:
                self.send(f"DELETE {path}", force=1)
        return [path for paths in self.objects() for path in paths]

    def tcp_socket(self) -> socket.socket:
        """Returns a new socket in the network namespace of the engine's daemon."""
        with self.connect() as connection:
            pid, _, _ = struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))

        def create() -> socket.socket:
            with open(f"/proc/{pid}/ns/net") as namespace:
                if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET):
                    raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), namespace.name)
            return socket.socket()

        # setns moves the calling thread, so it gets a thread that ends afterwards.
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(create).result()

    def read_port(self, port: int) -> str:
        """Returns the first line that a published port sends, or nothing if it is closed."""
        with self.tcp_socket() as connection, contextlib.suppress(ConnectionError):
            connection.settimeout(TIMEOUT_SECONDS)
            connection.connect(("127.0.0.1", port))
            with connection.makefile() as reader:
                return reader.readline()
        return ""
