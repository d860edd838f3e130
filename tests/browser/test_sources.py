"""Deploying from Git, and editing a stack's file and variables."""

import functools
import json
import re
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
from cluster import run, wait_until
from demo import BASE_IMAGE, PREVIEW_IMAGE, SECRET, trial_service
from playwright.sync_api import expect
from test_accessibility import violations

# The gateway of the cluster's network, in which the tests run.
FORGE = "10.88.0.1"
COMPOSE = """\
services:
  app:
    build: .
    command: sleep 100000
    stop_signal: SIGKILL
    environment:
      COLOR: ${COLOR}
    secrets: [key]
    deploy:
      update_config: {monitor: 1ms}
secrets:
  key: {environment: KEY}
"""


@pytest.fixture
def repository(cluster, tmp_path):
    """Serves a repository with Git's dumb protocol. Yields its URL, and a function that commits files."""

    def git(*args):
        return run("git", "-C", tmp_path, "-c", "user.name=Test", "-c", "user.email=test@git.test", *args)

    def commit(message, files):
        for name, text in files.items():
            (tmp_path / name).write_text(text)
        git("add", "--all")
        git("commit", "--message", message)
        git("update-server-info")
        return git("rev-parse", "HEAD")

    git("init", "--initial-branch=main")
    handler = functools.partial(SimpleHTTPRequestHandler, directory=tmp_path)
    with ThreadingHTTPServer((FORGE, 0), handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://{FORGE}:{server.server_port}/.git", commit
        server.shutdown()


def test_a_stack_is_deployed_from_git_and_its_variables_are_changed(cluster, trial, hosted, repository):
    url, commit = repository
    dockerfile = f"FROM {BASE_IMAGE}\nRUN echo compiled\n"
    first = commit("Add the app", {"compose.yaml": COMPOSE, "Dockerfile": dockerfile})
    tab = hosted("shopkeeper")
    tab.open("stacks")
    tab.follow("Deploy from Git")
    fields = {"Stack name": "trial", "Repository": f"{url}#main", "Variables": f"COLOR=teal\nKEY={SECRET}"}
    for name, text in fields.items():
        tab.main.get_by_role("textbox", name=name).fill(text)
    expect(tab.preview(None, None, None)).to_contain_text(f"+ commit {first[:8]} Add the app")
    tab.save("follow")
    tab.button("Deploy").click()
    run_1 = tab.page.locator("#run-1")
    for text in ("Succeeded", "Add the app", "compiled"):
        expect(run_1).to_contain_text(text)
    link = run_1.get_by_role("link", name=first[:8])
    expect(link).to_have_attribute("href", re.compile(f"/commit/{first}$"))
    expect(tab.page.locator("pre.file")).to_have_text(COMPOSE)
    assert SECRET not in tab.page.content()

    tab.follow("Edit")
    expect(tab.preview(None, None, "COLOR=plum")).to_contain_text('COLOR: "***"')
    tab.save("variables")
    assert not violations(tab)
    tab.button("Deploy").click()
    expect(tab.page.locator("#run-2 header")).to_contain_text("Succeeded")
    assert "COLOR=plum" in cluster.shoal("exec", "trial_app.1", "env")

    commit("<b>Break</b> the build", {"Dockerfile": dockerfile + "RUN echo '<i>no compiler</i>' && false"})
    tab.act("Sync", "shoal stack sync trial", "<b>Break</b> the build")
    for text in ("Failed", "<b>Break</b>", "<i>no compiler</i>"):
        expect(tab.page.locator("#run-3")).to_contain_text(text)
    tab.save("runs")
    assert not violations(tab)
    tab.follow("Overview")
    expect(tab.page.locator(".incident")).to_contain_text("Run 3 did not deploy")
    tab.save("stack")

    status, html = hosted("viewer").fetch("stacks/trial/source")
    assert status == 200 and not re.findall("/hooks/|stop_signal|converged|actions/", html)
    tab.follow("Source")
    unset = COMPOSE.replace("${COLOR}", "${COLOR}${SHADE}")
    commit("Use an unset variable", {"compose.yaml": unset, "Dockerfile": dockerfile})
    tab.act("Sync", "shoal stack sync trial")
    expect(tab.page.locator("#run-4")).to_contain_text("become empty: SHADE")
    tab.act("Confirm", "shoal stack sync --yes trial")
    expect(tab.page.locator("#run-5 header")).to_contain_text("Succeeded")
    tab.main.get_by_text("Access and settings").evaluate("summary => summary.parentNode.open = true")
    tab.act("Unfollow", "shoal stack unfollow trial")
    expect(tab.main).to_contain_text("The cluster has no source for this stack")


def test_a_stack_without_access_to_its_repository_shows_the_deploy_key(cluster, trial, hosted):
    tab = hosted("admin")
    tab.allow_errors("status of 400")
    tab.open("follow?name=trial")
    repository = tab.main.get_by_role("textbox", name="Repository")
    repository.fill(f"https://ci:{SECRET}@{FORGE}/app.git")
    expect(tab.preview(None, None, None)).to_contain_text("contains a password")
    repository.fill(f"git@{FORGE}:app.git")
    expect(tab.preview(None, None, None)).to_contain_text("unknown until the repository has the deploy key")
    tab.button("Deploy").click()
    for text in ("Add the deploy key", "ssh-ed25519 ", "https://dashboard.test/hooks/"):
        expect(tab.main).to_contain_text(text)
    tab.save("deploy-key")
    assert not violations(tab)
    tab.follow("Change repository")
    expect(repository).to_have_value(f"git@{FORGE}:app.git")
    tab.open("stacks")
    expect(tab.row("trial")).to_contain_text("Cannot fetch")
    tab.save("stacks")


def test_a_pasted_stack_reopens_with_its_file_until_a_client_deploys_it(cluster, trial, local):
    def compose(**environment):
        return "\n" + json.dumps({"services": {"app": trial_service(environment=environment)}}, indent=1)

    def environment():
        return cluster.inspect("service", "trial_app", "json .Spec.TaskTemplate.ContainerSpec.Env")

    tab = local("shopkeeper")
    tab.allow_errors("status of 40[09]")
    tab.open("deploy")
    tab.preview("trial", compose(COLOR="${COLOR}"), "COLOR=teal\nUNUSED=1")
    tab.button("Deploy").click()
    expect(tab.row("trial_app")).to_contain_text("1/1")
    tab.follow("Edit")
    file = tab.main.get_by_role("textbox", name="Compose file")
    expect(file).to_have_value(compose(COLOR="${COLOR}"))

    cluster.shoal("stack", "env", "set", "trial", "COLOR=plum")
    assert "COLOR=plum" in environment()
    edited = compose(COLOR="${COLOR}", SIZE="9")
    expect(tab.preview(None, edited)).to_contain_text(re.compile("has changed since.*SIZE", re.DOTALL))
    tab.open("deploy?name=trial")
    tab.main.get_by_label("Remove COLOR").check()
    expect(tab.preview(None, edited)).to_contain_text("this deployment lacks: COLOR")
    tab.main.get_by_label("Remove COLOR").uncheck()
    tab.main.get_by_label("Remove UNUSED").check()
    expect(tab.preview(None, None)).to_contain_text(re.compile(r"- variable UNUSED.*SIZE", re.DOTALL))
    tab.save("edit")
    tab.button("Deploy").click()
    wait_until("the service has the new variable", lambda: "SIZE=9" in environment())
    assert cluster.shoal("stack", "env", "ls", "trial") == "COLOR"

    trial()
    tab.open("deploy?name=trial")
    expect(tab.main).to_contain_text("a client deployed it")
    expect(file).to_have_value("")


def test_neither_another_users_stack_nor_typed_text_nor_a_stored_file_is_lost(cluster, trial, local):
    compose = json.dumps({"services": {"app": trial_service(environment={"OWNER": "otto"})}})
    tab = local("shopkeeper")
    tab.allow_errors("status of 409")
    tab.open("deploy")
    expect(tab.preview("trial", compose)).to_contain_text("+ service trial_app")
    trial(environment={"OWNER": "ada"})
    tab.button("Deploy").click()
    expect(tab.page.locator("#plan")).to_contain_text("has changed")

    questions = []
    tab.page.once("dialog", lambda dialog: (questions.append(dialog.type), dialog.dismiss()))
    tab.page.get_by_role("navigation").get_by_role("link", name="Services").click(no_wait_after=True)
    expect(tab.preview(None, None)).to_contain_text("Stack trial already exists")
    assert questions == ["beforeunload"]
    tab.button("Deploy").click()
    expect(tab.row("trial_app")).to_contain_text("1/1")

    tab.open("follow")
    tab.main.get_by_role("textbox", name="Repository").fill(f"http://{FORGE}:1/mistyped.git")
    expect(tab.preview("trial", None)).to_contain_text(re.compile("stored Compose file.*Cannot fetch"))
    tab.save("follow-existing")
    tab.button("Deploy").click()
    tab.act("Unfollow", "shoal stack unfollow trial", "mistyped.git")
    expect(tab.page.locator("pre.file")).to_have_text(compose)


def test_previews_are_set_up_listed_and_removed(cluster, local, repository, cleanup):
    url, commit = repository
    compose = json.dumps({"services": {"app": trial_service(image=PREVIEW_IMAGE, ports=["8080:80"])}})
    commit("Add the app", {"compose.yaml": compose})
    cleanup.callback(wait_until, "no preview is left", lambda: "trial" not in cluster.shoal("stack", "ls"))
    tab = local("admin")
    tab.open("follow")
    tab.main.get_by_role("textbox", name="Repository").fill(url)
    tab.main.get_by_text("Previews of branches").click()
    tab.main.get_by_role("textbox", name="Branches").fill("ma*")
    expect(tab.preview("trial", None)).to_contain_text("trial-BRANCH")
    tab.button("Deploy").click()
    expect(tab.row("trial-main")).to_contain_text("Follows Git")
    tab.save("previews")
    assert not violations(tab)
    tab.act("Remove", "shoal stack rm --volumes trial-previews", "trial-main")
