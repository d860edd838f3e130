"""Writes the README's screenshot: a service of the demo cluster under load."""

import math

from chromium import launch
from cluster import REPO
from demo import await_route, demo_cluster
from playwright.sync_api import expect
from tab import Tab

OUTPUT = REPO / "docs/images/dashboard.png"
SEND_REQUESTS = """async count => {
    const second = new Promise(resolve => setTimeout(resolve, 1000));
    for (let sent = 0; sent < count; sent++) await (await fetch("/", {cache: "no-store"})).text();
    await second;
}"""


def main():
    with demo_cluster() as cluster, cluster.dashboard("--context", "admin") as link, launch() as browser:
        await_route("shop.test", "/")
        customer = Tab(browser).page
        customer.goto("https://shop.test/")
        tab = Tab(browser, viewport={"width": 1280, "height": 880})
        tab.log_in(link)
        tab.open("services/shop_web?range=live")
        for second in range(45):
            customer.evaluate(SEND_REQUESTS, 8 + second / 5 + 4 * math.sin(second / 3))
        expect(tab.main).to_contain_text("3/3")
        tab.page.screenshot(path=OUTPUT)
    print(OUTPUT)


if __name__ == "__main__":
    main()
