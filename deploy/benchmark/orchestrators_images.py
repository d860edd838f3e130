"""Two versions of a web server and a pause image, in archives that all three engines load."""

import argparse
import io
import json
import tarfile
from pathlib import Path
from typing import Any

from harness import pack_image
from orchestrators_judge import PORT

# No name under .invalid resolves, so nothing is ever pulled.
IMAGE, PAUSE_IMAGE = "bench.invalid/web", "bench.invalid/pause:1"
SERVE = f"trap 'exit 0' TERM; /bin/httpd -p {PORT} -h /www || exit 1; /bin/sleep 1000000 & wait"


def write_images(given: argparse.Namespace, directory: Path) -> None:
    """Writes one `.tar` file for each image."""
    pack_image(given, directory / "pause.tar", PAUSE_IMAGE, command=("/bin/sleep", "1000000"))
    add_docker_manifest(directory / "pause.tar", PAUSE_IMAGE)
    for version in ("1", "2"):
        layer, archive, name = directory / version, directory / f"{version}.tar", f"{IMAGE}:{version}"
        (layer / "www").mkdir(parents=True)
        (layer / "www/index.html").write_text(version)
        pack_image(given, archive, name, layer, command=("/bin/sh", "-c", SERVE))
        add_docker_manifest(archive, name)


def add_docker_manifest(archive: Path, name: str) -> None:
    """dockerd 26 does not load a plain OCI layout."""

    def blob(descriptor: Any) -> str:
        return "./blobs/" + str(descriptor["digest"]).replace(":", "/")

    def read(path: str) -> Any:
        with tarfile.open(archive) as tar:
            return json.load(tar.extractfile(path) or io.BytesIO())

    image = read(blob(read("./index.json")["manifests"][0]))
    entry = {"Config": blob(image["config"]), "RepoTags": [name], "Layers": list(map(blob, image["layers"]))}
    manifest = archive.with_name("manifest.json")
    manifest.write_text(json.dumps([entry]))
    with tarfile.open(archive, "a") as tar:
        tar.add(manifest, manifest.name)
