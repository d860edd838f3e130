"""Actions show their command, take effect, and are audited under the user's name."""

from cluster import wait_until
from playwright.sync_api import expect


def test_a_service_is_restarted_scaled_promoted_and_removed(cluster, trial, hosted):
    trial()
    tab, first = hosted("operator"), cluster.task("trial_app")
    tab.open("services/trial_app")
    tab.act("Restart", "shoal service update --force trial_app")
    wait_until("the task is replaced", lambda: cluster.task("trial_app") != first)

    tab.button("Scale").click()
    tab.dialog.get_by_label("Replicas").fill("2")
    tab.confirm("Scale", "shoal service scale trial_app=2")
    expect(tab.row("Running")).to_have_count(2)
    assert cluster.last_change() == ("operator", "UpdateService")

    cluster.shoal("service", "update", "--detach", "--update-canary=1", "--env-add=NEW=1", "trial_app")
    tab.act("Promote", "shoal service promote trial_app")
    expect(tab.page.locator("#rollout")).to_have_count(0)
    assert cluster.last_change() == ("operator", "ControlRollout")

    # The dialog of a destructive action opens with the focus on Cancel.
    tab.button("Remove").press("Enter")
    expect(tab.dialog.get_by_role("button", name="Cancel")).to_be_focused()
    tab.page.keyboard.press("Enter")
    expect(tab.button("Remove")).to_be_focused()
    assert cluster.last_change() == ("operator", "ControlRollout")
    tab.act("Remove", "shoal service rm trial_app")
    assert cluster.last_change() == ("operator", "RemoveService")


def test_a_rollback_fails_if_the_service_has_changed_since_the_click(cluster, trial, local):
    trial()
    trial(environment=["VERSION=2"])
    tab = local("operator")
    tab.allow_errors("status of 409")
    tab.open("services/trial_app")
    tab.button("Roll back").click()
    expect(tab.dialog.locator(".diff")).to_contain_text("VERSION")
    trial(environment=["VERSION=3"])
    tab.dialog.get_by_role("button", name="Roll back").click()
    expect(tab.dialog.get_by_role("alert")).to_contain_text("has changed to revision 3")


def test_a_node_is_drained_and_activated(cluster, local, cleanup):
    cleanup.callback(cluster.shoal, "node", "update", "--availability=active", "m3")
    tab, node = local("admin"), cluster.inspect("node", "m3", ".ID")
    tab.open(f"nodes/{node}")
    tab.act("Drain", "shoal node update --availability drain m3")
    expect(tab.main).to_contain_text("Drained")
    expect(tab.row("Running")).to_have_count(0)
    tab.act("Activate", "shoal node update --availability active m3")
    assert cluster.inspect("node", "m3", ".Spec.Availability") == "active"
    tab.open("audit")
    expect(tab.row("UpdateNode").first).to_contain_text("admin")


def test_the_plan_of_a_node_names_its_data_and_why_it_cannot_reboot(cluster, local):
    tab = local("admin")
    tab.open(f"nodes/{cluster.inspect('node', 'm1', '.ID')}")
    tab.button("Drain").click()
    expect(tab.dialog).to_contain_text("volume shop_data: shop_db will wait for it")
    tab.save("drain")
    tab.dialog.get_by_role("button", name="Cancel").click()
    tab.button("Reboot").click()
    expect(tab.dialog.get_by_role("alert")).to_contain_text("m1")
    expect(tab.dialog.get_by_role("button", name="Reboot")).to_have_count(0)


def test_an_action_fails_if_its_plan_has_changed(cluster, trial, local):
    trial()
    tab = local("operator")
    tab.allow_errors("status of 409")
    tab.open("stacks/trial")
    tab.button("Remove").click()
    expect(tab.dialog).to_contain_text("Stops trial_app")
    trial(environment=["VERSION=2"])
    tab.dialog.get_by_role("button", name="Remove").click()
    expect(tab.dialog.get_by_role("alert")).to_contain_text("has changed since this plan")
    assert "trial_app" in cluster.shoal("service", "ls")


def test_a_scheduled_job_is_started(cluster, local):
    tab = local("shopkeeper")
    tab.open("jobs")
    tab.act("Run now", "shoal job start shop_backup")
    expect(tab.row("shop_backup")).to_contain_text("Succeeded")
    assert cluster.last_change() == ("shopkeeper", "StartJob")
