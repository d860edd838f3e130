//! Writable project files that a stack's operator sends through a context.

use super::{
    people::{done, shoal},
    user_token,
};
use anyhow::{Result, ensure};
use std::{fs, process::Command};
use tests::cluster::TestCluster;

const COMPOSE: &str = r#"
services:
  web:
    image: test:1
    user: "1000"
    stop_signal: SIGKILL
    volumes: ["./site:/site", "./settings:/settings", "./data:/data"]
    deploy:
      placement: {constraints: [node.hostname==w1]}
      update_config: {monitor: 1ms}
      rollback_config: {monitor: 1ms}
"#;

#[test]
fn writable_project_files_are_replaced_until_a_container_writes() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let (host, token) = (cluster.node("m1").addr(), user_token(&cluster, "stan", "operator", &["shop"])?);
    done(&cluster, &format!("context create --host {host}:2377 --token {token} stan"))?;
    // Each version is deployed from its own checkout. Returns the notes and warnings.
    let deploy = |version: &str| -> Result<String> {
        let project = cluster.dir().join(version);
        fs::create_dir_all(project.join("site"))?;
        for (name, text) in [("compose.yaml", COMPOSE), ("site/page", version), ("settings", version)] {
            fs::write(project.join(name), format!("{text}\n"))?;
        }
        let file = project.join("compose.yaml");
        let args = format!("--context stan stack deploy -q --resolve-image never -c {} shop", file.display());
        let output = shoal(&cluster, &args)?;
        let notes = String::from_utf8(output.stderr)?;
        ensure!(output.status.success(), "{notes}");
        Ok(notes)
    };
    let exec = |script: &str| cluster.shoal(&["exec", "shop_web.1", "sh", "-c", script]);
    let contents = || exec("busybox cat /site/page /settings /data/rows");

    let notes = deploy("one")?;
    ensure!(notes.contains("./site: stored in volume shop_site-"), "{notes}");
    exec("echo row >/data/rows")?;
    let notes = deploy("two")?;
    ensure!(!notes.contains("stored in volume"), "{notes}");
    assert_eq!(contents()?, "two\ntwo\nrow\n");
    cluster.shoal(&["service", "rollback", "-q", "shop_web"])?;
    assert_eq!(contents()?, "one\none\nrow\n");

    exec("echo edited >/site/page")?;
    let notes = deploy("three")?;
    ensure!(notes.contains("./site is not updated on node w1"), "{notes}");
    assert_eq!(contents()?, "edited\nthree\nrow\n");
    cluster.shoal(&["stack", "rm", "shop"])?;
    deploy("four")?;
    assert_eq!(contents()?, "edited\nfour\nrow\n");

    // Once Git tracks the page, it is code.
    for version in ["five", "six"] {
        let site = cluster.dir().join(version).join("site");
        fs::create_dir_all(&site)?;
        fs::write(site.join("page"), "")?;
        ensure!(
            Command::new("sh")
                .args(["-c", "git init -q .. && git add page"])
                .current_dir(site)
                .status()?
                .success()
        );
    }
    let error = deploy("five").err().map(|error| error.to_string()).unwrap_or_default();
    ensure!(error.contains("./site/page; "), "{error}");
    assert_eq!(contents()?, "edited\nfour\nrow\n");
    let file = cluster.dir().join("five/compose.yaml");
    let flags = "-q --resolve-image never --overwrite-project-files";
    done(&cluster, &format!("--context stan stack deploy {flags} -c {} shop", file.display()))?;
    exec("echo photo >/site/upload")?;
    deploy("six")?;
    assert_eq!(exec("busybox cat /site/page /site/upload")?, "six\nphoto\n");
    cluster.shoal(&["service", "rollback", "-q", "shop_web"])?;
    assert_eq!(exec("busybox cat /site/page /site/upload")?, "five\nphoto\n");
    exec("echo own >/site/page")?;
    let error = cluster.refused(&["service", "rollback", "-q", "shop_web"])?;
    ensure!(error.contains("./site/page on node w1"), "{error}");
    assert_eq!(exec("busybox cat /site/page")?, "own\n");
    cluster.finish()
}
