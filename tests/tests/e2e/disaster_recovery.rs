//! Runs the guide "Disaster recovery", and checks the guards of volume transfers.

use crate::{
    access::{
        people::{done, refused},
        user_token,
    },
    volume_backups::bucket::{Bucket, SECRET, WRITER, seaweedfs},
};
use anyhow::{Context, Result, ensure};
use std::{fs, path::PathBuf};
use tests::{
    cluster::{TestCluster, inside, program},
    images,
};

const GUIDE: &str = include_str!("../../../docs/reference/disaster-recovery.md");

/// Returns the concatenated code blocks of one language.
fn blocks(page: &str, language: &str) -> String {
    let fence = format!("```{language}\n");
    page.split(fence.as_str()).skip(1).filter_map(|rest| Some(rest.split_once("```")?.0)).collect()
}

/// Runs the `sh` blocks of a part of the guide, which must print the lines of its `text` blocks in order.
fn run(cluster: &TestCluster, bucket: &Bucket, part: &str, environment: &[(&str, &str)]) -> Result<()> {
    let (script, expected) = (blocks(part, "sh"), blocks(part, "text"));
    ensure!(script.contains("$BUCKET") && !expected.is_empty(), "this part checks nothing: {part}");
    let script = script.replace("--secret-key-stdin", r#"--secret-key-stdin --ca-file "$SSL_CERT_FILE""#);
    // The example's constraint names a lost node, so its restore is incomplete.
    let script = script.replace("shoal swarm backup restore", "fails shoal swarm backup restore");
    let script = format!("fails() {{ if \"$@\"; then exit 1; fi; }}\n{script}");
    let program = program()?;
    ensure!(program.ends_with("shoal"), "the guide runs `shoal`, but the binary is {}", program.display());
    let binaries = program.parent().context("the binary has no directory")?;
    let directory = cluster.dir().join("guide");
    fs::create_dir_all(&directory)?;
    fs::write(directory.join("secret.txt"), SECRET)?;
    let mut shell = cluster.client("sh", &directory);
    shell
        .args(["-exc", &format!("exec 2>&1\n{script}")])
        .env_clear()
        .env("PATH", format!("{}:/usr/bin:/bin", binaries.display()))
        .env("XDG_CONFIG_HOME", cluster.dir().join("home"))
        .env("SSL_CERT_FILE", &bucket.ca_file)
        .envs([("BUCKET", bucket.url.as_str()), ("ACCESS_KEY", WRITER)])
        .envs(environment.iter().copied());
    let output = inside(&cluster.outside(), || shell.output())??;

    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "{printed}{}", cluster.logs());
    let mut lines = printed.lines();
    for line in expected.lines() {
        ensure!(lines.any(|found| found == line), "`{line}` is missing or out of order in:\n{printed}");
    }
    Ok(())
}

/// Runs the section "Restore with restic alone", and returns the directory of the volume's files.
pub(crate) fn restore_with_restic(
    cluster: &TestCluster,
    bucket: &Bucket,
    key: &str,
    repository: &str,
) -> Result<PathBuf> {
    let (_, part) =
        GUIDE.split_once("## Restore with restic alone").context("the guide lacks the section")?;
    let directory = cluster.dir().join("guide");
    fs::create_dir_all(&directory)?;
    fs::write(directory.join("backup.key"), key)?;
    run(cluster, bucket, part, &[("REPOSITORY", repository)])?;
    Ok(directory.join("restored/_data"))
}

/// Expects the database to run on `w1`.
fn check_guards(cluster: &TestCluster) -> Result<()> {
    let file = cluster.dir().join("db.tar").display().to_string();
    let export = cluster.run("w1", &["volume", "export", "-o", &file, "db"])?;
    let warning = String::from_utf8(export.stderr)?;
    ensure!(export.status.success() && warning.is_empty(), "{warning}");
    let archive = fs::read(&file)?;
    done(cluster, &format!("--context prod volume import --node w2 -i {file} copy"))?;
    for (context, command, reason) in [
        ("prod", "import --node w1 db -i", "in use by task db.1"),
        ("prod", "import --node w2 copy -i", "not empty"),
        ("prod", "export --node w1 missing -o", "no such volume"),
        ("prod", "export db -o", "select one with --node"),
        ("shop", "export --node w1 db -o", "outside your stacks"),
    ] {
        refused(cluster, &format!("--context {context} volume {command} {file}"), reason)?;
    }
    ensure!(fs::read(&file)? == archive, "a failed export changed the previous archive");
    done(cluster, &format!("--context prod volume export --node w2 -o {file} copy"))?;

    fs::write(&file, &archive[..archive.len() - 1024])?;
    refused(cluster, &format!("--context shop volume import --node w1 -i {file} shop_db"), "truncated")?;
    ensure!(!cluster.shoal_on("w1", &["volume", "ls", "-q"])?.contains("shop_db"));
    let audit = cluster.shoal(&["swarm", "audit", "--format", "{{.User}} {{.Objects}}"])?;
    let is_export = |line: &str| line.contains("prod") && line.contains("export volume copy on node w2");
    ensure!(audit.lines().any(is_export), "{audit}");
    Ok(())
}

#[test]
fn a_database_is_backed_up_and_restored_as_the_guide_shows() -> Result<()> {
    let Some(seaweedfs) = seaweedfs() else { return Ok(()) };
    let (before, after) = GUIDE.split_once("## Restore after").context("the guide has no restore")?;
    let cluster = TestCluster::start(1, 2)?;
    let bucket = Bucket::start(&cluster, &seaweedfs)?;
    cluster.load(&images::database("redis")?)?;
    let address = cluster.node("m1").addr().to_string();
    for (name, role, stacks) in [("prod", "admin", None), ("shop", "operator", Some("shop"))] {
        let token = user_token(&cluster, name, role, stacks.as_slice())?;
        done(&cluster, &format!("context create --host {address}:2377 --token {token} {name}"))?;
    }
    run(&cluster, &bucket, before, &[("SHOAL_CONTEXT", "prod")])?;
    check_guards(&cluster)?;
    let listed = cluster.shoal(&["volume", "snapshot", "ls", "--format", "{{.Repository}}", "db"])?;
    let repository = listed.lines().next().context("the volume has no snapshot")?;

    for name in cluster.names() {
        cluster.on(cluster.node(&name).power_off())?;
        fs::remove_dir_all(cluster.node(&name).data_dir())?;
    }
    cluster.on(cluster.node("m1").start())?;
    let host = format!("unix://{}", cluster.node("m1").socket().display());
    run(
        &cluster,
        &bucket,
        after,
        &[("SHOAL_HOST", &host), ("ADDRESS", &address), ("REPOSITORY", repository)],
    )?;
    drop(bucket);
    cluster.finish()
}
