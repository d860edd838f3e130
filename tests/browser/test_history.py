"""What is failing now, and what happened before."""

import re
import uuid
from collections.abc import Callable

from cluster import WORKER_ADDRESS, Cluster, run
from demo import await_route
from playwright.sync_api import expect
from tab import Tab

HOST = "checkout.test"
PATH = "/cgi-bin/pay"
SERVER = r"""mkdir /www/cgi-bin
cat >/www/cgi-bin/pay <<END
#!/bin/sh
echo "payment: $$STATUS" >&2
printf 'Status: $$STATUS\r\n\r\ndone'
END
chmod +x /www/cgi-bin/pay
exec httpd -f -p 8080 -h /www"""


def send_requests(count: int) -> None:
    curl = ["curl", "-sSk", "--noproxy", "*", "--resolve", f"{HOST}:443:{WORKER_ADDRESS}"]
    run(*curl, f"https://{HOST}{PATH}?card=[1-{count}]")


def test_an_error_is_found_after_20_deployments_and_a_scale_to_zero(
    cluster: Cluster, trial: Callable[..., None], local: Callable[..., Tab]
) -> None:
    error = f"ERROR (order {uuid.uuid4()})"
    trial(command=["sh", "-c", f"echo '{error}'; seq 2500; exec sleep 100000"])
    for release in range(20):
        trial(environment={"RELEASE": str(release)})
    cluster.shoal("service", "scale", "trial_app=0")

    tab = local("shopkeeper")
    lines, summary = tab.page.locator("#log .text"), tab.page.locator("#log-summary")
    for path in ("services/trial_app/logs", "stacks/trial/logs"):
        tab.open(path)
        expect(summary).to_contain_text("Only the newest 2000 lines")
        expect(tab.page.locator("#log")).not_to_contain_text(error)
        tab.page.locator("#filter").fill(" ".join(reversed(error.lower().split())))
        expect(lines).to_have_text([error])
        expect(summary).to_contain_text("1 line found")

    tab.page.get_by_label("Since").fill("2d")
    for until, outcome in {"1d": "No lines found", "noon": "invalid until", "0s": "1 line found"}.items():
        tab.page.get_by_label("Until").fill(until)
        expect(summary).to_contain_text(outcome)
    expect(lines).to_have_text([error])


def test_an_incident_leads_from_the_overview_to_its_release_and_requests(
    cluster: Cluster, trial: Callable[..., None], local: Callable[..., Tab]
) -> None:
    def release(status: str) -> None:
        trial(command=["sh", "-c", SERVER], environment={"STATUS": status}, **{"x-routes": [f"{HOST}:8080"]})
        await_route(HOST, "/")

    release("200 OK")
    send_requests(20)
    release("500 Internal Server Error")
    send_requests(120)

    tab = local("admin", viewport={"width": 1280, "height": 840})
    incident = tab.page.locator(".incident").filter(has_text="trial_app")
    expect(incident).to_contain_text("5xx")
    expect(incident.locator(".command").first).to_contain_text("shoal ")
    for resource in ("CPUs", "Memory", "Disk"):
        expect(tab.row("w1").locator(f"[data-label={resource}]")).to_contain_text("% used")
    tab.save("overview")

    tab.follow("trial_app")
    expect(incident).to_contain_text("5xx")
    expect(tab.page.locator(".title .badge")).to_have_text("Unhealthy")
    errors = tab.page.locator(".chart").filter(has_text="5xx responses")
    for period in ("1h", "24h", "7d"):
        tab.follow(period)
        expect(errors.locator("strong")).to_have_text(re.compile(r"\d{3}"))
        expect(errors.locator(".mark").filter(has_text="trial release 2")).to_be_attached()
        tab.save(f"service-{period}")

    tab.follow("Charts")
    expect(errors.last.locator("strong")).to_have_text(re.compile(r"\d{3}"))
    tab.save("route")
    tab.follow("Requests")
    log = tab.page.get_by_role("log")
    expect(log).to_contain_text(f"200 GET {HOST}{PATH}")
    tab.page.get_by_label("Status").fill("5xx")
    expect(log).not_to_contain_text("200 GET")
    expect(log).to_contain_text(f"500 GET {HOST}{PATH}")
    expect(log).not_to_contain_text("card=")
    tab.save("requests")

    tab.open("stacks/trial/logs?q=error&since=1h")
    expect(log).to_contain_text("payment: 500")
    tab.save("logs")
    tab.open(f"nodes/{cluster.inspect('node', 'w1', '.ID')}")
    expect(tab.page.locator(".chart").filter(has_text="Disk").locator("polyline").first).to_be_attached()
    tab.save("node")

    tab.open("alerts")
    alert = tab.row("trial_app").filter(has_text="5xx").first
    expect(alert).to_contain_text("Firing")
    tab.save("alerts")
    release("200 OK")
    send_requests(120)
    expect(alert).to_contain_text("Resolved")
