//! Locked managers: after a restart they wait for their key, say so, and go on where they were.

use anyhow::{Context, Result, ensure};
use sha2::{Digest, Sha256};
use std::{
    fs,
    io::Write,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};
use tests::cluster::{SOON, TestCluster};

fn key(cluster: &TestCluster) -> Result<String> {
    Ok(cluster.shoal(&["swarm", "unlock-key", "-q"])?.trim().to_owned())
}

/// What a manager calls a key.
fn name(key: &str) -> Result<String> {
    let secret = key.strip_prefix("SHLKEY-1-").context("no unlock key")?;
    Ok(hex::encode(&Sha256::digest(format!("shoal unlock: name {secret}"))[..4]))
}

fn restart(cluster: &TestCluster, node: &str) -> Result<()> {
    cluster.on(cluster.node(node).kill())?;
    cluster.on(cluster.node(node).start())
}

/// Gives a node a key; what the command says if it fails.
fn unlock(cluster: &TestCluster, node: &str, key: &str) -> Result<Option<String>> {
    let mut command = cluster.spawn_with_input(node, &["swarm", "unlock"])?;
    // It may refuse before it has read a key.
    let _ = command.stdin.take().context("it has one")?.write_all(format!("{key}\n").as_bytes());
    let output = command.wait_with_output()?;
    Ok((!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned()))
}

/// Waits until a node stands so to its cluster.
fn wait_for_state(cluster: &TestCluster, node: &str, state: &str) -> Result<()> {
    cluster.wait_until(&format!("{node} is {state}"), SOON, || {
        Ok(cluster.shoal_on(node, &["info"])?.contains(&format!("Swarm: {state}\n")))
    })
}

/// Waits until a manager has been told so often what to ask for after a restart.
fn wait_for_lock(cluster: &TestCluster, node: &str, said: &str, times: usize) -> Result<()> {
    cluster.wait_until(&format!("{node} has the lock"), SOON, || {
        Ok(fs::read_to_string(cluster.node(node).log())?.matches(said).count() >= times)
    })
}

#[test]
fn a_restarted_manager_waits_for_its_key_and_says_so() -> Result<()> {
    let cluster = TestCluster::start(3, 0)?;
    ensure!(cluster.refused(&["swarm", "unlock-key"])?.contains("no unlock key is set"));
    let said = cluster.shoal(&["swarm", "update", "--autolock"])?;
    let first = key(&cluster)?;
    ensure!(said.contains(&first), "{said}");
    let asks = |key: &str| Ok::<_, anyhow::Error>(format!("next restart key=\"{}\"", name(key)?));
    wait_for_lock(&cluster, "m3", &asks(&first)?, 1)?;

    restart(&cluster, "m3")?;
    wait_for_state(&cluster, "m3", "locked")?;
    let refused = cluster.refused_on("m3", &["node", "ls"])?;
    ensure!(refused.contains("shoal swarm unlock") && refused.contains(&name(&first)?), "{refused}");
    let wrong = format!("SHLKEY-1-{}", "a".repeat(50));
    let refused = unlock(&cluster, "m3", &wrong)?.context("another key was taken")?;
    ensure!(refused.contains(&name(&wrong)?) && refused.contains(&name(&first)?), "{refused}");
    wait_for_state(&cluster, "m3", "locked")?;
    ensure!(unlock(&cluster, "m3", &first)?.is_none());
    wait_for_state(&cluster, "m3", "active")?;
    let refused = unlock(&cluster, "m3", "")?.context("a node that is not locked took a key")?;
    ensure!(refused.contains("not locked") && !refused.contains("enter unlock key"), "{refused}");

    // The key is changed while it is off: it takes the old one, and then the new one.
    cluster.on(cluster.node("m3").kill())?;
    let second = cluster.shoal(&["swarm", "unlock-key", "--rotate", "-q"])?.trim().to_owned();
    ensure!(second != first && key(&cluster)? == second);
    cluster.on(cluster.node("m3").start())?;
    wait_for_state(&cluster, "m3", "locked")?;
    let refused = unlock(&cluster, "m3", &second)?.context("the new key was taken")?;
    ensure!(refused.contains("rotated while it was down") && refused.contains(&name(&first)?), "{refused}");
    ensure!(unlock(&cluster, "m3", &first)?.is_none());
    wait_for_lock(&cluster, "m3", &asks(&second)?, 1)?;

    // Docker's clients have the same.
    restart(&cluster, "m3")?;
    wait_for_state(&cluster, "m3", "locked")?;
    let info = cluster.ask_docker("m3", "GET /info", "")?;
    ensure!(info.contains(r#""LocalNodeState":"locked""#), "{info}");
    let give =
        |key: &str| cluster.ask_docker("m3", "POST /swarm/unlock", &format!(r#"{{"UnlockKey":"{key}"}}"#));
    ensure!(give(&first)?.starts_with("HTTP/1.1 401"));
    ensure!(give(&second)?.starts_with("HTTP/1.1 200"));
    wait_for_state(&cluster, "m3", "active")?;
    ensure!(cluster.ask_docker("m1", "GET /swarm/unlockkey", "")?.contains(&second));

    cluster.shoal(&["swarm", "update", "--autolock=false"])?;
    wait_for_lock(&cluster, "m3", "no unlock key is required", 1)?;
    restart(&cluster, "m3")?;
    wait_for_state(&cluster, "m3", "active")?;
    cluster.finish()
}

#[test]
fn a_locked_manager_that_is_left_founds_the_cluster_anew_once_it_has_its_key() -> Result<()> {
    let cluster = TestCluster::start(2, 0)?;
    cluster.shoal(&["network", "create", "kept"])?;
    cluster.shoal(&["swarm", "update", "--autolock"])?;
    let key = key(&cluster)?;
    wait_for_lock(&cluster, "m1", "the unlock key is required", 1)?;
    cluster.on(cluster.node("m2").kill())?;
    restart(&cluster, "m1")?;
    wait_for_state(&cluster, "m1", "locked")?;
    let anew = ["swarm", "init", "--force-new-cluster"];
    let refused = cluster.refused(&anew)?;
    ensure!(refused.contains("shoal swarm unlock"), "{refused}");
    ensure!(unlock(&cluster, "m1", &key)?.is_none());
    let said = cluster.shoal(&anew)?;
    ensure!(said.contains("is its only manager") && said.contains(&key), "{said}");
    ensure!(cluster.shoal(&["network", "ls"])?.contains("kept"));

    restart(&cluster, "m1")?;
    wait_for_state(&cluster, "m1", "locked")?;
    ensure!(unlock(&cluster, "m1", &key)?.is_none());
    cluster.wait_until("it leads", SOON, || Ok(cluster.shoal(&["network", "ls"])?.contains("kept")))?;
    // The other one is gone for good.
    Ok(())
}

#[test]
fn a_cluster_that_is_founded_anew_is_locked_if_that_is_asked_for() -> Result<()> {
    let cluster = TestCluster::start(2, 0)?;
    cluster.on(cluster.node("m2").kill())?;
    let body = r#"{"ForceNewCluster":true,"Spec":{"EncryptionConfig":{"AutoLockManagers":true}}}"#;
    let anew = || cluster.ask_docker("m1", "POST /swarm/init", body);
    cluster.wait_until("docker's client founds it anew", SOON, || Ok(anew()?.starts_with("HTTP/1.1 200")))?;
    let first = key(&cluster)?;
    ensure!(cluster.ask_docker("m1", "GET /swarm/unlockkey", "")?.contains(&first));
    wait_for_lock(&cluster, "m1", "the unlock key is required", 1)?;
    restart(&cluster, "m1")?;
    wait_for_state(&cluster, "m1", "locked")?;
    ensure!(unlock(&cluster, "m1", &first)?.is_none());
    let said = cluster.shoal(&["swarm", "init", "--force-new-cluster", "--autolock"])?;
    ensure!(said.contains(&first), "its key is another one: {said}");
    // The other one is gone for good.
    Ok(())
}

/// What is told once of a key or token: the part after its kind and digest.
fn secret_part(text: &str) -> Result<String> {
    let part = text.trim().rsplit('-').next().filter(|part| part.len() >= 20);
    Ok(part.with_context(|| format!("{text} has no secret"))?.to_owned())
}

/// Every regular file below a folder.
fn files(folder: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        match entry.file_type()? {
            kind if kind.is_dir() => files(&entry.path(), found)?,
            kind if kind.is_file() => found.push(entry.path()),
            _ => {}
        }
    }
    Ok(())
}

#[test]
fn no_secret_is_on_a_disk_in_a_log_or_in_a_backup() -> Result<()> {
    let level = "info,daemon=debug,manager=debug,storage=debug,worker=debug,docker_api=debug";
    let cluster = TestCluster::start_with(1, 1, &["--log-level", level])?;
    cluster.load_busybox()?;
    let content = "planted-content-of-a-secret";
    let file = cluster.dir().join("content");
    fs::write(&file, content)?;
    cluster.shoal(&["secret", "create", "planted", &file.display().to_string()])?;
    let variable = "planted-value-of-a-variable";
    let env = format!("PASSWORD={variable}");
    let service = ["service", "create", "-q", "--mode", "global", "--name", "app", "--secret", "planted"];
    cluster.shoal(&[&service[..], &["--env", &env, "test:1"]].concat())?;
    cluster.shoal(&["swarm", "update", "--autolock"])?;
    let user = cluster.shoal(&["user", "create", "--role", "viewer", "eve"])?;
    let user =
        user.split_whitespace().find(|word| word.starts_with("SHLAPI-")).context("no token")?.to_owned();
    let mut planted = vec![content.to_owned(), "BEGIN PRIVATE KEY".to_owned(), secret_part(&user)?];
    for command in [
        &["swarm", "join-token", "-q", "worker"][..],
        &["swarm", "join-token", "-q", "manager"],
        &["swarm", "unlock-key", "-q"],
        &["swarm", "backup", "key"],
    ] {
        planted.push(secret_part(&cluster.shoal(command)?)?);
    }
    wait_for_lock(&cluster, "m1", "the unlock key is required", 1)?;
    cluster.shoal(&["swarm", "backup", "create"])?;
    let membership = fs::read_to_string(cluster.node("m1").data_dir().join("identity/membership.json"))?;
    let id = membership.lines().find(|line| line.contains("cluster")).context("no cluster")?.to_owned();

    let mut found_id = false;
    for node in cluster.names() {
        let node = cluster.node(&node);
        let log = fs::read_to_string(node.log())?;
        // What is in memory only, as the contents of secrets, is gone then.
        cluster.on(node.power_off())?;
        let mode = fs::metadata(node.data_dir())?.permissions().mode();
        // Its group may pass through it, and no more.
        ensure!(mode & 0o067 == 0, "others may look into the data folder: {mode:o}");
        let mut all = Vec::new();
        files(&node.data_dir(), &mut all)?;
        let texts = all.iter().map(|path| {
            anyhow::Ok((path.display().to_string(), String::from_utf8_lossy(&fs::read(path)?).into_owned()))
        });
        for text in texts.chain([Ok(("the log".to_owned(), log))]) {
            let (place, text) = text?;
            found_id |= text.contains(&id);
            let told = planted.iter().find(|secret| text.contains(secret.as_str()));
            ensure!(told.is_none(), "{place} of {} has {told:?}", node.name());
            ensure!(!text.contains(variable), "{place} of {} has a container's variables", node.name());
        }
    }
    ensure!(found_id, "the search finds nothing at all");
    // All nodes are without power, and the manager would ask for its key.
    Ok(())
}
