"""Login links, tokens, cookies, and the checks of Host and Origin."""

import contextlib
import http.client
import ssl
from urllib.parse import urlsplit

import pytest
from cluster import TIMEOUT, WORKER_ADDRESS
from demo import HOST
from playwright.sync_api import expect

WEBSOCKET = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
}


def cookie_of(tab):
    [cookie] = tab.page.context.cookies()
    return f"{cookie['name']}={cookie['value']}"


def status(cluster, tab, method, path, **headers):
    """Sends a request with headers that a browser would not let a page set."""
    url = urlsplit(tab.base)
    address = (url.hostname, url.port) if url.scheme == "http" else (WORKER_ADDRESS, 443)
    with contextlib.closing(http.client.HTTPConnection(*address, timeout=TIMEOUT)) as connection:
        connection.connect()
        if url.scheme == "https":
            tls = ssl.create_default_context(cadata=cluster.shoal("cert", "ca"))
            connection.sock = tls.wrap_socket(connection.sock, server_hostname=HOST)
        connection.request(method, url.path + path, headers={"Host": url.netloc, **headers})
        return connection.getresponse().status


@pytest.mark.parametrize("mode", ["local", "hosted"])
def test_a_link_works_once(cluster, new_tab, cleanup, mode):
    if mode == "local":
        link = cleanup.enter_context(cluster.dashboard("--context", "viewer"))
    else:
        link = cluster.shoal_as("viewer", "dashboard", "--link")
    new_tab().log_in(link)
    late = new_tab()
    late.allow_errors("status of 401")
    late.page.goto(link)
    if mode == "hosted":
        late.button("Log in").click()
    expect(late.page.get_by_role("alert")).to_contain_text("already used")
    assert not late.page.context.cookies()


@pytest.mark.parametrize("mode", ["local", "hosted"])
def test_a_wrong_host_origin_or_cookie_is_rejected(cluster, request, mode):
    tab = request.getfixturevalue(mode)("admin")
    url, cookie = urlsplit(tab.base), cookie_of(tab)

    def send(method, path, **headers):
        return status(cluster, tab, method, path, **{"Cookie": cookie, **headers})

    assert send("GET", "nodes") == 200
    # The proxy has no route for the host.
    assert send("GET", "nodes", Host="other.test") in ((403,) if mode == "local" else (404, 421))
    for wrong in ("", cookie[:-8], cookie[:-8] + "A" * 8):
        assert send("GET", "nodes", Cookie=wrong) == 303

    action, terminal = "actions/restart?target=absent", "tasks/absent/terminal"
    own = f"{url.scheme}://{url.netloc}"
    assert send("POST", action, Origin=own) == 404
    assert send("GET", terminal, Origin=own, **WEBSOCKET) == 101
    assert send("POST", action) == 403
    for origin in ("null", "https://shop.test", f"{url.scheme}://{url.hostname}:1"):
        assert send("POST", action, Origin=origin) == 403
        assert send("GET", terminal, Origin=origin, **WEBSOCKET) == 403


def test_logging_out_revokes_a_local_session(cluster, local):
    tab = local("viewer")
    cookie = cookie_of(tab)
    tab.page.get_by_role("button", name="Log out").click()
    expect(tab.main.get_by_role("heading")).to_have_text("Log in")
    assert status(cluster, tab, "GET", "nodes", Cookie=cookie) == 303


def test_a_hosted_login_continues_to_the_requested_terminal(cluster, new_tab):
    tab = new_tab()
    tab.allow_errors("status of 401")
    tab.page.goto(f"https://{HOST}/tasks/{cluster.task('shop_db')}/terminal")
    tab.page.get_by_label("Token").fill("wrong")
    tab.button("Log in").click()
    expect(tab.page.get_by_role("alert")).to_contain_text("token")
    tab.page.get_by_label("Token").fill(cluster.token("shopkeeper"))
    tab.button("Log in").click()
    expect(tab.run_in_terminal("echo answer=$((6 * 7))")).to_contain_text("answer=42")
    assert cluster.last_change()[0] == "shopkeeper"

    [cookie] = tab.page.context.cookies()
    assert (cookie["httpOnly"], cookie["secure"], cookie["sameSite"]) == (True, True, "Strict")
    assert cookie["expires"] > 0
    tab.page.get_by_role("button", name="Log out").click()
    expect(tab.page.get_by_label("Token")).to_be_visible()
    assert not tab.page.context.cookies()
