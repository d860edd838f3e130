"""Labels, logs, URLs and pasted files are only text."""

import json
from urllib.parse import quote

import pytest
from demo import SECRET, STACKS, trial_service
from playwright.sync_api import expect

MARKUP = """"'></pre></title><script>window.ran=1</script><img data-injected src=x onerror=window.ran=1>"""


def assert_is_text(tab, text="<script>window.ran=1</script>"):
    expect(tab.main).to_contain_text(text)
    assert tab.page.evaluate("[window.ran, document.querySelector('[data-injected]')]") == [None, None]


def test_markup_in_labels_logs_and_urls_runs_nothing(cluster, trial, local):
    trial()
    # Escaping must suffice without the content security policy.
    tab = local("admin", bypass_csp=True)
    tab.open("services/trial_app")
    cluster.shoal("service", "update", f"--label-add=note={MARKUP}", f"--env-add=NOTE={MARKUP}", "trial_app")
    assert_is_text(tab)
    cluster.log("trial_app.1", f"\n\nevent: content\ndata: {MARKUP}")
    for view in ("Overview", "Spec", "History", "Logs"):
        tab.follow(view)
        assert_is_text(tab)

    tab.open(f"services?q={quote(MARKUP)}")
    expect(tab.page.get_by_role("searchbox")).to_have_value(MARKUP)
    assert_is_text(tab, "No matching services")
    tab.allow_errors("status of 40[04]")
    tab.open(f"services/{quote(MARKUP, safe='')}")
    assert_is_text(tab)
    tab.open("deploy")
    for service in (trial_service(), {MARKUP: 1}):
        tab.preview("trial", json.dumps({"services": {"app": service}}))
        assert_is_text(tab, "<script>")


@pytest.mark.parametrize("mode", ["local", "hosted"])
def test_a_pasted_file_reads_nothing_of_the_server(cluster, trial, request, mode):
    tab = request.getfixturevalue(mode)("admin")
    tab.allow_errors("status of 400")
    tab.open("deploy")
    secret, other = str(STACKS / "password.txt"), str(STACKS / "wiki.yaml")
    for service, rest in [
        ({"env_file": secret}, {}),
        ({"extends": {"file": other, "service": "app"}}, {}),
        ({}, {"include": [other]}),
        ({"configs": ["copy"]}, {"configs": {"copy": {"file": secret}}}),
    ]:
        plan = tab.preview("trial", json.dumps({"services": {"app": trial_service(**service)}, **rest}))
        expect(plan).to_contain_text("cannot read files")
        expect(plan).not_to_contain_text(SECRET)

    service = trial_service(environment=["COPY=${SERVER_VARIABLE}"])
    plan = tab.preview("trial", json.dumps({"services": {"app": service}}))
    expect(plan).to_contain_text("become empty: SERVER_VARIABLE")
    service = trial_service(environment=["SERVER_VARIABLE", "COPY=${SERVER_VARIABLE:-}"])
    tab.preview("trial", json.dumps({"services": {"app": service}}))
    tab.button("Deploy").click()
    expect(tab.row("trial_app")).to_be_visible()
    assert cluster.env["SERVER_VARIABLE"] not in cluster.shoal("service", "inspect", "trial_app")
