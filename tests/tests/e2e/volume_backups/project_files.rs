//! Tracked files of a project on the server, through a restore, a move and a rollback.

use super::succeeded;
use crate::routes::{rejected, shoal};
use anyhow::Result;
use std::{fs, process::Command};
use tests::cluster::TestCluster;

const COMPOSE: &str = r#"
services:
  web:
    image: test:1
    stop_signal: SIGKILL
    volumes: [".:/app:ro", "./site:/site"]
    deploy:
      update_config: {monitor: 1ms}
      rollback_config: {monitor: 1ms}
"#;

#[test]
fn restores_and_rollbacks_name_the_project_files_that_they_keep() -> Result<()> {
    let cluster = TestCluster::start(1, 2)?;
    cluster.load_busybox()?;
    let project = cluster.shared_dir("shop")?;
    let (file, site) = (project.join("compose.yaml"), project.join("site"));
    fs::write(&file, COMPOSE)?;
    let script = "mkdir site && touch site/page && git init -q && git add site";
    succeeded(&cluster, Command::new("sh").args(["-c", script]).current_dir(&project).output()?)?;
    let deploy = |page: &str, flags: &str| -> Result<String> {
        fs::write(site.join("page"), page)?;
        shoal(&cluster, &format!("stack deploy -q --resolve-image never {flags} -c {} shop", file.display()))
    };
    let page = || shoal(&cluster, "exec shop_web.1 busybox cat /app/site/page");

    let set_others = |state: &str| {
        ["m1", "w2"].iter().try_for_each(|node| {
            shoal(&cluster, &format!("node update --availability {state} {node}")).map(drop)
        })
    };
    set_others("pause")?;
    deploy("one", "")?;
    set_others("active")?;
    shoal(&cluster, &format!("volume snapshot create {}", site.display()))?;
    deploy("two", "")?;
    rejected(&cluster, &format!("volume restore --node m1 {}", site.display()), "./site/page on node m1")?;
    assert_eq!(page()?, "one");
    deploy("two", "--overwrite-project-files")?;
    assert_eq!(page()?, "two");

    deploy("three", "")?;
    // The destination's checkout lacks the mount point.
    fs::remove_dir_all(&site)?;
    shoal(&cluster, &format!("volume move {} w2", site.display()))?;
    cluster.shoal(&["exec", "shop_web.1", "sh", "-c", "echo own >/site/page"])?;
    rejected(&cluster, "stack rollback shop", "./site/page on node w2")?;
    assert_eq!(page()?, "own");
    cluster.finish()
}
