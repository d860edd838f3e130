"""axe-core finds no serious violation, and no screen is wider than its window."""

import json

import pytest
from cluster import TARGET
from demo import HOST, trial_service
from playwright.sync_api import expect

AXE = TARGET / "browser/node/node_modules/axe-core/axe.min.js"
RUN_AXE = """async () => (await axe.run({resultTypes: ["violations"], preload: false})).violations
    .filter(rule => ["serious", "critical"].includes(rule.impact))
    .map(rule => `${rule.id}: ${rule.nodes[0].html} ${rule.nodes[0].failureSummary}`)"""
# Content that arrives after a page is live, by the end of its path.
LATE_CONTENT = {"logs": "#log .line", "terminal": ".xterm-rows span", "shop_api": "#charts polyline"}
LOOKS = {"light": {}, "dark": {"color_scheme": "dark"}, "phone": {"viewport": {"width": 375, "height": 700}}}


def violations(tab):
    tab.page.evaluate(AXE.read_text())
    found = tab.page.evaluate(RUN_AXE)
    if tab.page.evaluate("document.documentElement.scrollWidth > innerWidth"):
        found.append("the page scrolls horizontally")
    return [f"{tab.page.url}: {violation}" for violation in found]


@pytest.mark.parametrize("look", LOOKS)
def test_screens_are_accessible(local, screens, look):
    tab, found = local("admin", **LOOKS[look]), []
    for path in screens if look == "light" else ["./", "services/shop_api", "services/shop_api/logs"]:
        assert tab.open(path) == 200, path
        if selector := LATE_CONTENT.get(path.split("/")[-1]):
            expect(tab.page.locator(selector).first).to_be_attached()
        found += violations(tab)

    tab.open("stacks/shop")
    tab.button("Remove").click()
    expect(tab.dialog).to_be_visible()
    found += violations(tab)
    tab.open("deploy")
    tab.preview("shop", json.dumps({"services": {"web": trial_service()}}))
    expect(tab.button("Deploy")).to_be_visible()
    found += violations(tab)
    tab.page.goto(f"https://{HOST}/login")
    found += violations(tab)
    assert not found, "\n".join(found)


def test_the_menu_and_the_filter_work_on_a_phone(local):
    tab = local("viewer", **LOOKS["phone"])
    tab.page.get_by_role("button", name="Menu").click()
    tab.page.get_by_role("navigation").get_by_role("link", name="Services").click()
    expect(tab.row("shop_web")).to_be_visible()
    tab.await_connection("live")
    tab.page.keyboard.type("/wiki")
    expect(tab.main.locator("tbody tr")).to_have_count(1)
    expect(tab.page).to_have_url(f"{tab.base}services?q=wiki")
    expect(tab.page.get_by_role("searchbox")).to_be_focused()
