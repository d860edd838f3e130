"""A stack's page takes, schedules and restores snapshots, and an incident restores a volume elsewhere."""

import json

import pytest
from cluster import wait_until
from demo import trial_service
from playwright.sync_api import expect


def note(cluster, text=None):
    script = f"echo {text} >/data/note" if text else "cat /data/note"
    return cluster.shoal("exec", "trial_app.1", "sh", "-c", script)


@pytest.fixture
def notes(cluster, cleanup):
    """Deploys the stack `trial` with a volume on the worker, which has the note `first`."""
    cleanup.callback(cluster.shoal, "stack", "rm", "--volumes", "--snapshots", "--force", "trial")
    service = trial_service(volumes=["data:/data"])
    compose = json.dumps({"services": {"app": service}, "volumes": {"data": {}}})
    managers = ("m1", "m2", "m3")
    try:
        for node in managers:
            cluster.shoal("node", "update", "--availability=pause", node)
        cluster.shoal("stack", "deploy", "-c", "-", "trial", stdin=compose)
    finally:
        for node in managers:
            cluster.shoal("node", "update", "--availability=active", node)
    note(cluster, "first")


def test_snapshots_are_scheduled_taken_and_restored_also_on_another_node(cluster, notes, local, cleanup):
    tab = local("shopkeeper")
    tab.allow_errors("status of 400")
    tab.open("stacks/trial")
    expect(tab.row("trial_data")).to_contain_text("@hourly,keep=7d")
    expect(tab.row("All volumes")).to_have_count(1)
    tab.button("Schedule").click()
    tab.dialog.get_by_label("Policy").fill("@daily,keep=6m")
    tab.dialog.get_by_role("button", name="Schedule").click()
    expect(tab.dialog.get_by_role("alert")).to_contain_text("`m` means minutes")
    tab.dialog.get_by_label("Policy").fill("@yearly,keep=400d,copies=1")
    expect(tab.dialog.locator(".command code")).to_contain_text("'@yearly,keep=400d,copies=1' trial_data")
    tab.dialog.get_by_role("button", name="Schedule").click()
    expect(tab.dialog).to_be_hidden()
    expect(tab.row("All volumes")).to_have_count(2)
    first = cluster.shoal("stack", "snapshots", "-q", "trial").split()[0]

    note(cluster, "second")
    tab.act("Take snapshot", "shoal stack snapshot trial")
    expect(tab.row("All volumes")).to_have_count(3)
    assert cluster.last_change() == ("shopkeeper", "StartStackOperation")
    expect(tab.main).not_to_contain_text("in progress")
    plan = ("Returns trial_data to the snapshot of 20", "Stops trial_app")
    tab.act("Restore", f"shoal stack restore --snapshot {first} trial", *plan, within=tab.row(first))
    wait_until("the first note is back", lambda: note(cluster) == "first")
    expect(tab.main).to_contain_text("The restore has completed")
    tab.act("Undo restore", "shoal stack restore --undo trial", "trial_data.replaced-")
    wait_until("the second note is back", lambda: note(cluster) == "second")

    cleanup.callback(cluster.up)
    cluster.kill("w1")
    tab.button("Restore on another node").click()
    expect(tab.dialog).to_contain_text("diverged")
    tab.dialog.get_by_role("button", name="Restore on another node").click()
    tab.dialog.get_by_role("button", name="Close").click()
    wait_until("the service runs elsewhere", lambda: note(cluster) == "second")
    expect(tab.row("trial_data")).not_to_contain_text("w1")
    expect(tab.button("Restore on another node")).to_have_count(0)
    cluster.up()
    retired = ("volume", "ls", "--cluster", "--retired")
    wait_until("w1 gives up its copy", lambda: ".diverged-" in cluster.shoal(*retired))
    tab.open("volumes")
    expect(tab.page.locator("#section-Retired-copies")).to_contain_text("trial_data.diverged-")
    tab.save("volumes")
