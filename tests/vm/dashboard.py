"""Scenario: the dashboard of a packaged manager."""

from guest import eventually
from rig import curl

HOST = "dashboard.test"


def the_worker_relays_the_hosted_dashboard(rig):
    rig.manager.sh(f"shoal swarm update --dashboard {HOST}")
    token = rig.manager.sh("shoal user create --quiet --role viewer eve")
    cookies = rig.ca.with_name("cookies")

    def request(path, *options):
        tls = ("--cacert", rig.ca, "--resolve", f"{HOST}:443:{rig.worker.address}")
        return curl(*tls, "-b", cookies, "-c", cookies, *options, f"https://{HOST}{path}")

    def check_services():
        request("/login", "-H", f"Origin: https://{HOST}", "--data-urlencode", f"token={token}")
        assert "example_web" in request("/services")

    eventually(check_services)
    assert "node2" in eventually(request, "/nodes")
    rig.manager.sh("shoal swarm update --dashboard none")
