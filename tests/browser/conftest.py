"""All tests share one cluster and one browser. Each removes what it has created."""

import contextlib
import json

import pytest
from chromium import launch
from cluster import wait_until
from demo import HOST, demo_cluster, trial_service
from tab import Tab


def pytest_collection_modifyitems(items):
    # Killing nodes can move tasks, so those tests run last.
    items.sort(key=lambda item: item.path.name in ("test_faults.py", "test_snapshots.py"))


@pytest.fixture(scope="session")
def cluster():
    with demo_cluster() as cluster:
        yield cluster


@pytest.fixture(scope="session")
def browser(cluster):
    with launch() as browser:
        yield browser


@pytest.fixture
def cleanup():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def new_tab(browser, cleanup):
    return lambda **options: cleanup.enter_context(contextlib.closing(Tab(browser, **options)))


@pytest.fixture
def local(cluster, new_tab, cleanup):
    """Logs in to a new `shoal dashboard` with a user's context."""

    def log_in(user, **options):
        link = cleanup.enter_context(cluster.dashboard("--context", user))
        tab = new_tab(**options)
        tab.log_in(link)
        return tab

    return log_in


@pytest.fixture
def hosted(cluster, new_tab):
    """Logs in to the managers' dashboard with a user's token."""

    def log_in(user):
        tab = new_tab()
        tab.log_in(f"https://{HOST}/", cluster.token(user))
        return tab

    return log_in


@pytest.fixture
def trial(cluster):
    """Deploys the service trial_app with further Compose keys. Removes the stack `trial` after the test."""

    def deploy(**keys):
        compose = json.dumps({"services": {"app": trial_service(**keys)}})
        cluster.shoal("stack", "deploy", "-c", "-", "trial", stdin=compose)

    def exists():
        return "trial" in cluster.shoal("stack", "ls").split()

    yield deploy
    if exists():
        cluster.shoal("stack", "rm", "--volumes", "--force", "trial")
        wait_until("the stack is removed", lambda: not exists())


@pytest.fixture
def screens(cluster):
    """The path of each screen."""
    task = cluster.task("shop_db")
    return [
        *("./", "services", "stacks", "stacks/shop", "deploy", "jobs", "routes", "certificates", "networks"),
        *("images", "builds", "volumes", "secrets", "configs", "nodes", "events", "users", "audit"),
        *(f"services/shop_api{tab}" for tab in ("", "/logs", "/placement", "/history", "/spec")),
        *(f"tasks/{task}{tab}" for tab in ("", "/logs", "/terminal")),
        *("follow", "stacks/shop/source"),
        *("alerts", "stacks/shop/logs", "routes/shop.test", "routes/shop.test/requests"),
        f"nodes/{cluster.inspect('node', 'm2', '.ID')}",
    ]
