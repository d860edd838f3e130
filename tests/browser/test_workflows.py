"""Everyday work, in each role that may do it."""

import json
import re
import uuid

import pytest
from cluster import wait_until
from demo import SECRET, USERS, trial_service
from playwright.sync_api import expect

WRITERS = [user for user in USERS if user != "viewer"]


@pytest.mark.parametrize("user", USERS)
def test_the_overview_leads_to_the_reason_for_a_pending_task(local, user):
    tab = local(user)
    expect(tab.page.locator("#problems")).to_contain_text("node.labels.gpu==true")
    tab.follow("shop_recommender")
    expect(tab.row("shop_recommender.1")).to_contain_text("Pending")
    tab.follow("Placement")
    expect(tab.row("lacks node.labels.gpu==true")).to_have_count(4)


@pytest.mark.parametrize("user", USERS)
def test_a_failing_rollout_is_followed_and_rolled_back(cluster, trial, local, user):
    trial()
    tab = local(user)
    tab.open("services/trial_app")
    pauses = ["--update-monitor=5m", "--update-failure-action=pause"]
    cluster.shoal("service", "update", "--detach", *pauses, "--env-add=BROKEN=1", "trial_app")
    rollout = tab.page.locator("#rollout")
    expect(rollout).to_contain_text("Update paused")
    expect(tab.row("Failed").first).to_contain_text(re.compile(r"exit\D*3"))
    if user in WRITERS:
        tab.act("Roll back", "shoal service rollback trial_app")
        assert cluster.last_change() == (user, "RollbackService")
    else:
        expect(tab.button("Roll back")).to_have_count(0)
        cluster.shoal("service", "rollback", "--detach", "trial_app")
    expect(rollout).to_contain_text("Rolled back")
    expect(tab.row("Running")).to_have_count(1)
    tab.follow("History")
    expect(tab.page.locator("#revision-2 .diff")).to_contain_text("BROKEN")
    expect(tab.page.locator("#revision-2 header")).to_contain_text("Rolled back")
    expect(tab.page.locator("#revision-3 header")).not_to_contain_text("Rolled back")


def test_a_stack_is_rolled_back_to_an_earlier_release(cluster, trial, local):
    trial(environment={"COLOR": "teal"})
    compose = json.dumps({"services": {"app": trial_service(environment={"COLOR": "plum"})}})
    cluster.shoal("stack", "deploy", "-m", "<b>plum</b>", "-c", "-", "trial", stdin=compose)
    tab = local("shopkeeper")
    tab.open("stacks/trial")
    expect(tab.page.locator("#release-2")).to_contain_text("<b>plum</b>")
    expect(tab.page.locator("#release-2 .diff")).to_contain_text('COLOR: "***"')
    command, release = "shoal stack rollback --to 1 trial", tab.page.locator("#release-1")
    tab.act("Roll back", command, "~ service trial_app", "COLOR", within=release)
    for text in ("Restores release 1", "by shopkeeper", "Succeeded"):
        expect(tab.page.locator("#release-3")).to_contain_text(text)
    assert "COLOR=teal" in cluster.shoal("exec", "trial_app.1", "env")


@pytest.mark.parametrize("user", USERS)
def test_logs_are_followed_filtered_and_downloaded(cluster, local, user):
    tab, line = local(user), str(uuid.uuid4())
    tab.open("services/shop_api/logs")
    log = tab.page.get_by_role("log")
    for slot in (1, 2):
        expect(log).to_contain_text(f"shop_api.{slot} listening")
    cluster.log("shop_api.2", line)
    expect(log).to_contain_text(line)
    tab.page.get_by_role("searchbox").fill(line)
    expect(log.locator(".text")).to_have_text([line])
    expect(tab.link("Download")).to_have_attribute("href", re.compile(line))
    with tab.page.expect_download() as download:
        tab.link("Download").click()
    assert download.value.path().read_text().split()[1:] == ["shop_api.2", "|", line]


@pytest.mark.parametrize("user", WRITERS)
def test_a_terminal_runs_commands_and_ends_with_its_page(cluster, local, user):
    tab = local(user)
    tab.open("services/shop_db")
    tab.follow("Terminal in shop_db.1")
    expect(tab.run_in_terminal("echo answer=$((6 * 7))")).to_contain_text("answer=42")
    assert cluster.last_change()[0] == user
    tab.run_in_terminal("exit 7")
    expect(tab.page.locator("#terminal-status")).to_contain_text("exited with code 7")
    tab.button("New shell").click()
    tab.run_in_terminal("sleep 4242")
    wait_until("the command runs", lambda: "sleep 4242" in cluster.shoal("exec", "shop_db.1", "ps"))
    tab.page.goto("about:blank")
    wait_until("the command exits", lambda: "sleep 4242" not in cluster.shoal("exec", "shop_db.1", "ps"))


@pytest.mark.parametrize("user", WRITERS)
def test_a_pasted_stack_is_previewed_deployed_and_removed(cluster, trial, local, user):
    service = trial_service(environment={"COLOR": "${COLOR}"}, secrets=["key"])
    compose = json.dumps({"services": {"app": service}, "secrets": {"key": {"environment": "KEY"}}})
    tab = local(user)
    tab.follow("Deploy a stack")
    plan = tab.preview("trial", compose, f"COLOR=teal\nKEY={SECRET}")
    expect(plan).to_contain_text("trial_app")
    expect(plan).not_to_contain_text(SECRET)
    assert "trial_app" not in cluster.shoal("service", "ls")
    tab.button("Deploy").click()
    expect(tab.row("trial_app")).to_contain_text("1/1")
    assert cluster.last_change() == (user, "ApplyStack")
    assert cluster.shoal("exec", "trial_app.1", "cat", "/run/secrets/key") == SECRET

    tab.follow("Edit")
    expect(tab.preview(None, None)).to_contain_text("Nothing would change")
    plan = tab.preview(None, None, "COLOR=plum")
    expect(plan).to_contain_text('COLOR: "***"')
    tab.main.get_by_role("textbox", name="Variables").fill("COLOR=unreviewed")
    expect(tab.button("Deploy")).to_have_count(0)

    tab.open("stacks/trial")
    tab.act("Remove", "shoal stack rm trial")
    expect(tab.main.get_by_role("heading", level=1)).to_have_text("Stacks")
    expect(tab.row("trial")).to_have_count(0)
