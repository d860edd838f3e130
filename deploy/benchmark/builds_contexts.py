"""The build contexts of the benchmarks."""

import contextlib
import random
import tempfile
from collections.abc import Iterator
from pathlib import Path

from builds_builders import BASE
from cluster import SLEEP

# The usual shape of an application's Dockerfile, in the syntax that Docker's legacy builder knows.
APPLICATION = f"""\
FROM {BASE} AS build
WORKDIR /src
COPY vendor vendor
RUN mkdir /out && tar -czf /out/vendor.tgz vendor
COPY src src
RUN cat src/*/* | gzip >/out/app.gz
RUN gzip -t /out/app.gz && sha256sum /out/*gz >/out/SHA256SUMS

FROM {BASE}
RUN echo app:x:1000:1000::/app:/bin/sh >>/etc/passwd
WORKDIR /app
COPY --from=build /out/vendor.tgz ./
COPY --from=build /out/app.gz /out/SHA256SUMS ./
ENV PORT=8080
USER app
CMD ["{SLEEP[0]}", "{SLEEP[1]}"]
"""
# A sleep that is process 1 ignores SIGTERM.
COMPOSE = "services: {app: {build: ., stop_signal: SIGKILL}}\n"
COPY_ALL = f"FROM {BASE}\nCOPY . /data\n"
FILES_PER_DIRECTORY = 100


@contextlib.contextmanager
def context(parent: Path, dockerfile: str) -> Iterator[Path]:
    """Provides a temporary directory with a Dockerfile."""
    with tempfile.TemporaryDirectory(dir=parent) as directory:
        Path(directory, "Dockerfile").write_text(dockerfile)
        yield Path(directory)


@contextlib.contextmanager
def application(parent: Path) -> Iterator[Path]:
    """Provides a project with 500 files of dependencies, 100 source files and a Compose file."""
    with context(parent, APPLICATION) as directory:
        write_files(directory / "vendor", 500, 4000)
        write_files(directory / "src", 100, 4000)
        (directory / "compose.yaml").write_text(COMPOSE)
        yield directory


def change_one_file(project: Path) -> None:
    """Appends a line to a source file of `application`."""
    with (project / "src/0/0").open("a") as file:
        file.write("changed\n")


def trivial_steps(count: int) -> str:
    """Returns a Dockerfile that shares no step with that of another count."""
    return f"FROM {BASE}\n" + "".join(f"RUN echo {step} of {count} >/step\n" for step in range(count))


def write_files(root: Path, count: int, size: int) -> None:
    """Writes distinct text files of `size` bytes, the same on every call."""
    generator = random.Random(root.name)
    for number in range(count):
        directory = root / str(number // FILES_PER_DIRECTORY)
        if number % FILES_PER_DIRECTORY == 0:
            directory.mkdir(parents=True)
        (directory / str(number)).write_text(generator.randbytes(size // 2).hex())
