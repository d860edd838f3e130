"""Anything that a role may not do is neither offered nor accepted.

These tests use the hosted dashboard, whose process is root in the cluster.
"""

import json
import re

import pytest
from demo import SECRET, trial_service
from playwright.sync_api import expect

FORBIDDEN_PAGES = {
    "viewer": {"users", "audit", "builds", "deploy", "follow"},
    "operator": {"users", "audit"},
    "admin": set(),
    "shopkeeper": {"users", "audit", "events"},
}
OPEN_TERMINAL = """path => new Promise(resolve => {
    const socket = new WebSocket(path);
    socket.onmessage = ({data}) => resolve(typeof data === "string" ? data : "a shell started");
    socket.onclose = () => resolve("closed without a reason");
})"""


@pytest.mark.parametrize("user", FORBIDDEN_PAGES)
def test_pages_show_only_what_the_role_allows(hosted, screens, user):
    tab = hosted(user)
    for path in screens:
        status, html = tab.fetch(path)
        forbidden = path in FORBIDDEN_PAGES[user] or (user == "viewer" and path.endswith("/terminal"))
        assert status == (403 if forbidden else 200), path
        assert not FORBIDDEN_PAGES[user] & set(re.findall(r'href="(\w+)', html)), path
        assert SECRET not in html, path
        if user == "viewer":
            assert not re.findall('actions/|/terminal"', html), path
        if user == "shopkeeper":
            assert not re.findall(r".{80}\bwiki[_./<]|actions/drain", html), path


@pytest.mark.parametrize("user", ["viewer", "shopkeeper"])
def test_changes_beyond_the_role_are_rejected(cluster, hosted, user):
    tab, audit = hosted(user), cluster.shoal("swarm", "audit")
    targets = dict.fromkeys(["scale", "restart", "rollback", "promote", "remove-service"], "wiki_app")
    for action, target in {**targets, "remove-stack": "wiki", "drain": "m3", "remove-user": "admin"}.items():
        status, text = tab.fetch(f"actions/{action}?target={target}", {"replicas": "2"})
        assert status in (403, 404) and "no such action" not in text, (action, text)
    compose = json.dumps({"services": {"app": trial_service()}})
    status, text = tab.fetch("deploy", {"name": "wiki", "compose": compose})
    assert status >= 400 and re.search("requires an operator|outside your stacks", text)
    reason = tab.page.evaluate(OPEN_TERMINAL, f"tasks/{cluster.task('wiki_app')}/terminal")
    assert re.search("requires an operator|outside your stacks", reason)
    assert cluster.shoal("swarm", "audit") == audit


def test_another_stack_cannot_be_read_by_its_url(cluster, hosted):
    tab, task = hosted("shopkeeper"), f"tasks/{cluster.task('wiki_app')}"
    for path in ("stacks/wiki", "services/wiki_app", "services/wiki_app/logs.txt", task, f"{task}/logs.txt"):
        assert tab.fetch(path)[0] in (403, 404), path
    assert "wiki_app" not in tab.fetch("stacks/wiki/logs.txt")[1]


def test_an_operator_cannot_do_an_admins_work(trial, hosted):
    tab = hosted("operator")
    assert tab.fetch("actions/remove-user?target=viewer", {})[0] == 403
    compose = json.dumps({"services": {"app": trial_service(cap_add=["NET_ADMIN"])}})
    status, text = tab.fetch("deploy", {"name": "trial", "compose": compose})
    assert status >= 400 and "admin" in text


def test_removing_a_user_closes_their_open_page(cluster, hosted, new_tab):
    admin, leaver = hosted("admin"), new_tab()
    leaver.log_in(admin.base, cluster.shoal("user", "create", "--quiet", "leaver"))
    admin.open("users")
    admin.act("Remove", "shoal user rm leaver", within=admin.row("leaver"))
    expect(leaver.page.get_by_label("Token")).to_be_visible()
