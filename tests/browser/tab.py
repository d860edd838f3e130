"""A browser tab with the dashboard, and the steps that tests share."""

import os
import re
from urllib.parse import urljoin

from cluster import TIMEOUT
from playwright.sync_api import expect

expect.set_options(timeout=TIMEOUT * 1000)


class Tab:
    """Has its own cookies. Collects console errors, including violations of the content security policy."""

    def __init__(self, browser, **options):
        self.page = browser.new_page(ignore_https_errors=True, reduced_motion="reduce", **options)
        self.page.set_default_timeout(TIMEOUT * 1000)
        self.main = self.page.get_by_role("main")
        self.dialog = self.page.get_by_role("dialog")
        self.base = None
        self.errors = []
        self.expected = []
        self.page.on("pageerror", lambda error: self.errors.append(str(error)))
        self.page.on("console", self.record)

    def record(self, message):
        if message.type == "error":
            self.errors.append(f"{message.text} at {message.location['url']}")

    def allow_errors(self, pattern):
        self.expected.append(pattern)

    def close(self):
        self.page.close()
        unexpected = [error for error in self.errors if not any(re.search(it, error) for it in self.expected)]
        assert not unexpected, unexpected

    def log_in(self, url, token=None):
        self.page.goto(url)
        if token:
            self.page.get_by_label("Token").fill(token)
        if url.startswith("https:"):
            self.button("Log in").click()
        self.await_connection("live")
        self.base = self.page.evaluate("document.baseURI")

    def open(self, path):
        """Opens a page, and returns its HTTP status once it is live."""
        response = self.page.goto(urljoin(self.base, path))
        self.await_connection("live")
        return response.status

    def follow(self, name):
        with self.page.expect_navigation():
            self.link(name).first.click()
        self.await_connection("live")

    def await_connection(self, state):
        self.page.locator(f"body[data-connection={state}]").wait_for()

    def button(self, name):
        return self.main.get_by_role("button", name=name, exact=True)

    def link(self, name):
        return self.main.get_by_role("link", name=name, exact=True)

    def row(self, text):
        return self.main.get_by_role("row").filter(has_text=text)

    def act(self, name, command, *plan, within=None):
        (within or self.main).get_by_role("button", name=name, exact=True).click()
        self.confirm(name, command, *plan)

    def confirm(self, name, command, *plan):
        """Applies the open dialog, whose plan must contain some texts."""
        expect(self.dialog.locator(".command code")).to_have_text(command)
        for text in plan:
            expect(self.dialog.locator("#dialog-plan")).to_contain_text(text)
        self.save(f"dialog-{name}")
        self.dialog.get_by_role("button", name=name, exact=True).click()
        expect(self.dialog).to_be_hidden()

    def preview(self, stack, compose, variables=""):
        """Fills in the form of the deploy page, and returns the element with the diff."""
        for name, text in {"Stack name": stack, "Compose file": compose, "Variables": variables}.items():
            if text is not None:
                self.main.get_by_role("textbox", name=name).fill(text)
        self.button("Preview changes").click()
        return self.page.locator("#plan")

    def save(self, name):
        """Takes a screenshot if SHOAL_SCREENSHOTS names a directory."""
        if directory := os.environ.get("SHOAL_SCREENSHOTS"):
            self.page.screenshot(path=f"{directory}/{name}.png", full_page=True)

    def run_in_terminal(self, command):
        screen = self.page.locator("#terminal .xterm-rows")
        expect(screen).to_contain_text("/ #")
        self.page.keyboard.insert_text(command)
        self.page.keyboard.press("Enter")
        return screen

    def fetch(self, path, form=None):
        """Sends a request with the tab's session, as a POST if there is a form. Returns status and body."""
        self.allow_errors("status of 4")
        script = """async ([path, form]) => {
            const response = await fetch(path, form ? {method: "POST", body: new URLSearchParams(form)} : {});
            return [response.status, await response.text()];
        }"""
        return self.page.evaluate(script, [path, form])
