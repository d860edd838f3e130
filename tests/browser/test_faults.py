"""Open pages report outages, and recover without a reload."""

import time
import uuid

from cluster import MANAGERS, wait_until
from playwright.sync_api import expect


def new_logs() -> str:
    """Returns the path of trial_app's logs, without those of earlier services of that name."""
    return f"services/trial_app/logs?since={time.time()}"


def test_pages_survive_the_loss_of_the_leader_and_of_the_quorum(cluster, trial, local, hosted, cleanup):
    trial(deploy={"placement": {"constraints": ["node.role==worker"]}})
    cleanup.callback(cluster.up)
    pages, logs = [local("viewer"), hosted("admin"), local("shopkeeper")], hosted("operator")
    tabs, lines = [*pages, logs], []
    for tab in tabs:
        tab.allow_errors("net::ERR_|status of 50[23]")
        tab.open(new_logs() if tab is logs else "services/trial_app")
        tab.page.evaluate("window.notReloaded = true")

    def assert_current(via):
        news = f"news={uuid.uuid4()}"
        update = ["service", "update", "--detach", "--label-add", news, "trial_app"]
        wait_until("a change is accepted", lambda: cluster.shoal(*update, via=via))
        wait_until("the worker has a session", lambda: cluster.shoal("exec", "trial_app.1", "id", via=via))
        cluster.log("trial_app.1", news, via=via)
        lines.append(news)
        expect(logs.page.locator("#log .stdout .text")).to_have_text(lines)
        for tab in tabs:
            expect(tab.main).to_contain_text(news)
            expect(tab.page.locator("#banner")).to_be_hidden()
            assert tab.page.evaluate("window.notReloaded")

    leader = cluster.leader()
    # Contexts connect to the first manager, so that one is always killed.
    second, survivor = (name for name in MANAGERS if name != leader)
    assert_current(leader)
    cluster.kill(leader)
    assert_current(survivor)

    cluster.kill(second)
    for tab in tabs:
        expect(tab.page.locator("#banner")).to_be_visible()
        expect(tab.page.locator("#banner")).to_contain_text("quorum")
    pages[1].page.reload()
    expect(pages[1].main).to_contain_text("Waiting for the cluster")
    pages[1].page.evaluate("window.notReloaded = true")
    cluster.up()
    assert_current(survivor)


def test_a_plan_is_applied_after_the_leader_has_changed(cluster, trial, local, cleanup):
    placed = {"placement": {"constraints": ["node.role==worker"]}}
    trial(deploy=placed, environment=["VERSION=1"])
    trial(deploy=placed, environment=["VERSION=2"])
    cleanup.callback(cluster.up)
    tab = local("operator")
    tab.allow_errors("net::ERR_|status of 50[23]")
    tab.open("services/trial_app")
    tab.button("Roll back").click()
    expect(tab.dialog.locator(".diff")).to_contain_text("VERSION")
    leader = cluster.leader()
    survivor = next(name for name in MANAGERS if name != leader)
    cluster.kill(leader)
    wait_until("another manager leads", lambda: cluster.leader(via=survivor) not in (None, leader))
    cluster.up()
    tab.await_connection("live")
    tab.confirm("Roll back", "shoal service rollback trial_app")
    wait_until("version 1 runs", lambda: "VERSION=1" in cluster.shoal("exec", "trial_app.1", "env"))


def test_logs_resume_when_a_node_reconnects(cluster, trial, local, cleanup):
    trial(deploy={"placement": {"constraints": ["node.role==worker"]}})
    cleanup.callback(cluster.up)
    tab = local("operator")
    tab.open(new_logs())
    lines = tab.page.locator("#log .stdout .text")
    cluster.log("trial_app.1", "before")
    expect(lines).to_have_text(["before"])
    # The node must not count as down while it restarts, or its task would be replaced.
    cluster.shoal("swarm", "update", "--dispatcher-heartbeat=30s")
    cleanup.callback(cluster.shoal, "swarm", "update", "--dispatcher-heartbeat=1s")
    cluster.kill("w1")
    search = local("viewer")
    search.open("stacks/trial/logs?until=0s")
    expect(search.page.locator("#log-summary .warning")).to_contain_text("w1")
    cluster.up()
    wait_until("the worker has a session", lambda: cluster.shoal("exec", "trial_app.1", "id"))
    cluster.log("trial_app.1", "after")
    expect(lines).to_have_text(["before", "after"])


def test_a_page_reports_that_its_server_has_exited(cluster, new_tab):
    tab = new_tab()
    tab.allow_errors("net::ERR_")
    with cluster.dashboard("--context", "viewer") as link:
        tab.log_in(link)
    expect(tab.page.get_by_role("alert")).to_contain_text("server is unreachable")
