"""The `docker` in PATH runs the Compose and buildx plugins."""

import subprocess
from pathlib import Path

from support import expect

project = Path("plugins")
project.mkdir()
(project / "Dockerfile").write_text("FROM test:1\nRUN echo built >/built\n")
(project / "compose.yaml").write_text("services: {app: {image: 'plugins:1', network_mode: none}}")
subprocess.run(["docker", "buildx", "build", "-t", "plugins:1", "."], cwd=project, check=True)
command = ["docker", "compose", "run", "--rm", "-T", "app", "sh", "-c", "cat /built; exit 3"]
ran = subprocess.run(command, cwd=project, check=False, stdout=subprocess.PIPE, text=True)
expect((ran.returncode, ran.stdout), (3, "built\n"))
