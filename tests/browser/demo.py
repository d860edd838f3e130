"""The cluster of the tests and the screenshot. As a script, it leaves that cluster running."""

import contextlib
import shutil
import tempfile
from pathlib import Path

from cluster import REPO, WORKER_ADDRESS, Cluster, run, wait_until

STACKS = Path(__file__).with_name("stacks")
HOST = "dashboard.test"
IMAGE = "shoal.internal/shop/web:2.4.1"
# A run of the stack `trial` can build only on that stack's images.
BASE_IMAGE = "shoal.internal/trial/base:1"
# Nor can its preview run the images of another stack.
PREVIEW_IMAGE = "shoal.internal/trial-main/app:1"
OTHER_IMAGES = [f"shoal.internal/{name}" for name in ("shop/api:1.9.0", "shop/db:17", "wiki/app:5.2")]
SECRET = (STACKS / "password.txt").read_text().strip()
USERS = {
    "viewer": ["--role=viewer"],
    "operator": ["--role=operator"],
    "admin": ["--role=admin"],
    # Tests deploy into the second stack.
    "shopkeeper": ["--role=operator", "--stack=shop", "--stack=trial"],
}


@contextlib.contextmanager
def demo_cluster(keep=False):
    """Yields the seeded cluster from within its network. A kept cluster is reused, and kept again."""
    cluster = Cluster()
    kept = cluster.HOME / "kept"
    if not (kept.exists() and cluster.RUN.exists()):
        cluster.down()
        shutil.rmtree(cluster.HOME, ignore_errors=True)
        cluster.HOME.mkdir(mode=0o700, parents=True)
    try:
        cluster.up()
        with cluster.network():
            if not kept.exists():
                seed(cluster)
            if keep:
                kept.touch()
            yield cluster
    finally:
        if not kept.exists():
            cluster.down()


def seed(cluster):
    for user, options in USERS.items():
        cluster.create_user(user, *options)
    # The load of this machine must not appear as an incident.
    cluster.shoal("swarm", "update", "--alert-threshold=disk=100,memory=100,cpu=100")
    load_images(cluster)
    # The only proxy is on the worker, so hosted requests take the tunnel to a manager.
    cluster.shoal("swarm", "update", "--dashboard", HOST, "--edge-constraint=node.role==worker")
    for stack in ("shop", "wiki"):
        cluster.shoal_as("operator", "stack", "deploy", "--detach", "-c", STACKS / f"{stack}.yaml", stack)
    for service in ("shop_web", "shop_api", "shop_db", "wiki_app"):
        cluster.task(service)
    await_route(HOST, "/login")


def trial_service(**keys):
    """Returns a Compose service that starts and stops quickly. It fails if BROKEN is set."""
    script = 'if [ -n "$$BROKEN" ]; then echo "bad settings"; exit 3; fi; exec sleep 100000'
    rollouts = {"update_config": {"monitor": "1ms"}, "rollback_config": {"monitor": "1ms"}}
    command = ["sh", "-c", script]
    return {"image": IMAGE, "command": command, "stop_signal": "SIGKILL", "deploy": rollouts, **keys}


def await_route(host, path):
    curl = ["curl", "-fsSk", "--noproxy", "*", "--max-time", "5", "--resolve", f"{host}:443:{WORKER_ADDRESS}"]
    wait_until(f"{host} responds", lambda: run(*curl, f"https://{host}{path}"))


def load_images(cluster):
    """Loads Debian's static busybox under the name of each image."""
    with tempfile.TemporaryDirectory() as directory:
        root, config, archive = (Path(directory, name) for name in ("root", "config", "image.tar"))
        for name in ("bin", "www"):
            (root / name).mkdir(parents=True)
        shutil.copy("/bin/busybox", root / "bin")
        for applet in set(run("/bin/busybox", "--list").split()) - {"busybox"}:
            (root / "bin" / applet).symlink_to("busybox")
        (root / "www/index.html").write_text("hello\n")
        config.write_text('{"Env": ["PATH=/bin"]}')
        for image in (IMAGE, BASE_IMAGE, PREVIEW_IMAGE, *OTHER_IMAGES):
            run(REPO / "deploy/example/pack-oci", archive, image, config, root)
            cluster.shoal_as("admin", "image", "load", "--input", archive)


if __name__ == "__main__":
    with demo_cluster(keep=True):
        print(f"the demo is running; remove it with `shoal down --name {Cluster.NAME}`")
