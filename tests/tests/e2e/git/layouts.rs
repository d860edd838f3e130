//! Repositories are followed as they are, and one stack's trouble is not another's.

use super::{Server, await_run, new_key, working_copy::WorkingCopy};
use crate::{
    routes::{rejected, shoal},
    shop::gitea::{self, Gitea, PASSWORD},
};
use anyhow::{Result, ensure};
use std::fs;
use tests::{
    cluster::{SOON, TestCluster},
    typed::with_input,
};

const SITE: &str = r#"
services:
  web:
    image: test:1
    stop_signal: SIGKILL
    environment: [SOURCE_COMMIT]
    volumes: ["../theme/color:/theme/color:ro", "../logo.png:/logo.png:ro"]
    deploy: {update_config: {monitor: 1ms}}
"#;

const HANGING: &str = r#"
services:
  migrate: {image: "test:1", stop_signal: SIGKILL, command: [sleep, "100000"]}
  web: {image: "test:1", stop_signal: SIGKILL, depends_on: {migrate: {condition: service_completed_successfully}}}
"#;

#[test]
fn a_run_gets_submodules_and_lfs_objects_and_fails_only_for_a_path_that_it_uses() -> Result<()> {
    let Some(binary) = gitea::installed() else { return Ok(()) };
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let forge = Gitea::start(&cluster, &binary)?;
    let init = |name| WorkingCopy::init(&cluster, &cluster.dir().join(name), &forge.create_repository(name)?);
    let (theme, copy) = (init("theme")?, init("site")?);
    theme.write("color", "blue\n")?;
    theme.push("Add the color")?;
    for (path, url) in [("theme", forge.ssh_url("theme")), ("manual", forge.ssh_url("deleted"))] {
        copy.git(&["submodule", "--quiet", "add", "../theme.git", path])?;
        copy.git(&["config", "--file=.gitmodules", &format!("submodule.{path}.url"), &url])?;
    }
    copy.git(&["lfs", "install", "--local"])?;
    copy.write(".gitattributes", "*.png filter=lfs -text\npassword filter=git-crypt\n")?;
    copy.write("logo.png", "picture\n")?;
    copy.write("password", "\0GITCRYPT\0")?;
    copy.write("deploy/compose.yaml", SITE)?;
    let commit = copy.push("Add the site")?;
    ensure!(copy.git(&["show", "HEAD:logo.png"])?.contains("oid sha256:"));

    let url = format!("{}#main:deploy", forge.https_url("site"));
    let args = ["stack", "follow", "--password-stdin", "--ca-file", &forge.ca_file, "site", &url];
    let output = with_input(cluster.spawn_with_input("m1", &args)?, PASSWORD.into())?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let seen = cluster.shoal(&[
        "exec",
        "site_web",
        "sh",
        "-c",
        "cat /theme/color /logo.png; echo $SOURCE_COMMIT",
    ])?;
    ensure!(seen == format!("blue\npicture\n{commit}\n"), "{seen}");

    let before = cluster.running("site_web")?;
    let filter = "\"password\" is unreadable, because it needs the Git filter \"git-crypt\"";
    for (text, expected) in [
        ("{services: {web: {secrets: [key]}}, secrets: {key: {file: ../password}}}", filter),
        ("services: {web: {env_file: [{path: ../password, required: false}]}}", filter),
        (
            "services: {job: {build: {context: .., dockerfile_inline: \"FROM scratch\\nCOPY password /\"}}}",
            filter,
        ),
        (
            "services: {web: {volumes: ['../manual:/manual:ro']}}",
            "\"manual\" is unreadable, because the submodule",
        ),
    ] {
        copy.write("deploy/compose.override.yaml", text)?;
        copy.push("Use a path without its content")?;
        let error = cluster.refused(&["stack", "sync", "site"])?;
        ensure!(error.contains(expected) && error.contains("Permission denied"), "{text}: {error}");
        ensure!(cluster.running("site_web")? == before, "{text}");
    }
    copy.write("deploy/compose.override.yaml", "services: {}")?;
    copy.git(&["config", "--file=.gitmodules", "submodule.theme.url", &forge.ssh_url("deleted")])?;
    copy.push("Lose a submodule whose file is deployed")?;
    rejected(&cluster, "stack sync site", "../theme/color cannot be read")?;
    shoal(&cluster, "stack rm site")?;
    drop(forge);
    cluster.finish()
}

#[test]
fn a_writable_path_outside_the_project_keeps_its_data_through_runs_and_a_manual_deployment() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let (server, key) = (Server::start(&cluster)?, new_key(&cluster.dir(), "key")?);
    server.authorize(fs::read_to_string(key.with_extension("pub"))?.trim())?;
    let file =
        SITE.replace(r#""../theme/color:/theme/color:ro", "../logo.png:/logo.png:ro""#, "../site:/site");
    server.copy.write("deploy/compose.yaml", &file)?;
    server.copy.write("site/page", "first\n")?;
    server.copy.push("Add the site")?;
    let args = ["stack", "follow", "--ssh-key-stdin", "site", &format!("{}#:deploy", server.url)];
    let output = with_input(cluster.spawn_with_input("m1", &args)?, fs::read(&key)?)?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let in_task = |script: &str| cluster.shoal(&["exec", "site_web", "sh", "-c", script]);
    in_task("echo kept >/site/upload")?;

    server.copy.write("site/page", "second\n")?;
    server.copy.push("Edit the page")?;
    shoal(&cluster, "stack sync site")?;
    ensure!(in_task("cat /site/page /site/upload")? == "second\nkept\n");
    server.copy.write("site/page", "hotfix\n")?;
    shoal(
        &cluster,
        &format!("stack deploy --yes -c {}/deploy/compose.yaml site", server.copy.path.display()),
    )?;
    ensure!(in_task("cat /site/page /site/upload")? == "hotfix\nkept\n");
    shoal(&cluster, "stack rm --volumes --snapshots --force site")?;
    drop(server);
    cluster.finish()
}

#[test]
fn hanging_migrations_delay_only_their_own_stacks() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let (server, key) = (Server::start(&cluster)?, new_key(&cluster.dir(), "shared_key")?);
    server.authorize(fs::read_to_string(key.with_extension("pub"))?.trim())?;
    server.copy.write("slow/compose.yaml", HANGING)?;
    server.copy.write("fast/compose.yaml", "services: {web: {image: 'test:1', stop_signal: SIGKILL}}")?;
    let commit = server.copy.push("Add the apps")?;
    let follow = |stack: &str, directory: &str| -> Result<()> {
        let args = [
            "stack",
            "follow",
            "--detach",
            "--ssh-key-stdin",
            stack,
            &format!("{}#:{directory}", server.url),
        ];
        let output = with_input(cluster.spawn_with_input("m1", &args)?, fs::read(&key)?)?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    };
    for stack in ["first", "second"] {
        follow(stack, "slow")?;
        cluster.wait_until("the migration runs", SOON, || {
            Ok(cluster.running(&format!("{stack}_migrate"))?.len() == 1)
        })?;
    }
    follow("third", "fast")?;
    await_run(&cluster, "third", &commit, "succeeded")?;
    shoal(&cluster, "stack rm first second third")?;
    drop(server);
    cluster.finish()
}
