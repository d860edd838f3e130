"""Scenarios: a stack follows a repository on the worker through an upgrade, a move and a restore."""

from rig import IMAGE

COMPOSE = """
services:
  app:
    build: .
    command: /busybox sleep 1000000
    stop_signal: SIGKILL
    volumes: ["data:/data", "./site:/site:ro"]
volumes: {data: {}}
"""
DOCKERFILE = "FROM scratch\nCOPY busybox site/page /"
BUSYBOX = "shoal exec notes_app /busybox"
NODE = "shoal service ps --filter desired-state=running --format {{.Node}} notes_app"


def a_stack_follows_a_repository(rig):
    url = f"ssh://root@{rig.worker.address}/srv/notes.git"
    rig.worker.sh("git init -q --bare -b main /srv/notes.git")
    rig.manager.sh(
        f"git init -q -b main notes; cd notes; git remote add origin {url}; mkdir site; "
        f"echo '{COMPOSE}' >compose.yaml; echo '{DOCKERFILE}' >Dockerfile; "
        f"shoal run --rm {IMAGE} cat /bin/busybox >busybox; chmod +x busybox"
    )
    push(rig, "first")
    rig.manager.sh(f"shoal stack follow --ssh-key-stdin notes {url} <.ssh/id_ed25519")
    write_note(rig, "kept")
    wait_for_release(rig, "first")


def a_followed_stack_keeps_its_data_through_a_move_and_a_restore(rig):
    node = rig.manager
    target = "node1" if node.sh(NODE) == "node2" else "node2"
    node.sh(f"shoal volume move notes_data {target}")
    # Without a webhook, the next poll finds the commit.
    push(rig, "second")
    wait_for_release(rig, "second")
    assert node.sh(NODE) == target

    node.sh("shoal volume snapshot create notes_data")
    write_note(rig, "overwritten")
    node.sh("shoal volume restore notes_data")
    push(rig, "third")
    wait_for_release(rig, "third")
    node.sh("shoal stack rm notes")


def push(rig, page):
    rig.manager.sh(
        f"cd notes; echo {page} >site/page; git add .; "
        f"git -c user.name=test -c user.email=test@example.test commit -qm {page}; git push -q origin main"
    )


def write_note(rig, note):
    rig.manager.wait(f"{BUSYBOX} sh -c 'echo {note} >/data/note'")


def wait_for_release(rig, page):
    """Waits until the image and the project file have a page, with the first note in the volume."""
    files = f"{BUSYBOX} cat /page /site/page /data/note | xargs"
    rig.manager.wait(f"{files} | tee /dev/stderr | grep -x '{page} {page} kept'")
    history = "shoal stack history --format {{.Message}}/{{.Outcome}} notes"
    rig.manager.wait(f"{history} | tee /dev/stderr | grep '{page}/succeeded'")
