//! Root in containers is nobody on a node that says so, and has everything of its own all the same.

use anyhow::{Context, Result, ensure};
use std::{fs, io};
use tests::cluster::{SOON, TestCluster};

/// The machine's ranges of ids for containers, which are as they were when this is dropped.
struct Ranges([(&'static str, Option<String>); 2]);

impl Ranges {
    fn keep() -> Result<Self> {
        let read = |path| match fs::read_to_string(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok((path, None)),
            text => text.map(|text| (path, Some(text))),
        };
        Ok(Self([read("/etc/subuid")?, read("/etc/subgid")?]))
    }
}

impl Drop for Ranges {
    fn drop(&mut self) {
        for (path, before) in &self.0 {
            // If this fails, a range stays that is in nobody's way.
            let _ = before.as_ref().map_or_else(|| fs::remove_file(path), |text| fs::write(path, text));
        }
    }
}

#[test]
fn root_in_containers_is_nobody_on_a_node_with_userns_remap() -> Result<()> {
    // The daemon notes a range if there is none, as docker does.
    let _ranges = Ranges::keep()?;
    let cluster = TestCluster::start_with(1, 0, &["--userns-remap", "default"])?;
    cluster.load_busybox()?;
    let file = cluster.dir().join("file");
    fs::write(&file, "kept\n")?;
    let file = file.to_str().context("a path is text here")?;
    cluster.shoal(&["secret", "create", "word", file])?;
    let script = "cat /run/secrets/word >/data/word; echo served >/index.html; exec httpd -f -p 80 -h /";
    let options =
        ["--name", "web", "--publish", "8080:80", "--mount", "source=data,target=/data", "--secret", "word"];
    cluster.shoal(&[&["service", "create", "-q"], &options[..], &["test:1", "sh", "-c", script]].concat())?;

    let process = *cluster.processes("m1", "web")?.values().next().context("it has a process")?;
    let status = fs::read_to_string(format!("/proc/{process}/status"))?;
    let user = status.lines().find_map(|line| line.strip_prefix("Uid:\t")).context("it has a user")?;
    ensure!(!user.starts_with("0\t"), "it is root on the node: {user}");
    cluster.wait_until("it serves", SOON, || Ok(cluster.http("m1", "m1", 8080)?.contains("served")))?;

    cluster.shoal(&["cp", file, "web:/data/copied"])?;
    let owners = cluster.shoal(&["exec", "web", "sh", "-c", "id -u; ls -ln /data | grep -c ' 0 *0 '"])?;
    ensure!(owners == "0\n2\n", "{owners}");
    ensure!(cluster.shoal(&["exec", "web", "cat", "/data/word", "/data/copied"])? == "kept\nkept\n");

    // The volume is the same to a container that has the node's users.
    cluster.shoal(&["swarm", "update", "--allow", "host-namespaces"])?;
    let run = |options: &[&str], script: &str| {
        let output =
            cluster.run("m1", &[&["run", "--rm"], options, &["test:1", "sh", "-c", script]].concat())?;
        Ok::<_, anyhow::Error>((
            output.status.code(),
            String::from_utf8(output.stdout)? + &String::from_utf8(output.stderr)?,
        ))
    };
    let (code, said) = run(&["--userns", "host", "-v", "data:/data"], "ls -ln /data | grep -c ' 0 *0 '")?;
    ensure!((code, said.as_str()) == (Some(0), "2\n"), "{said}");
    let (code, said) = run(&["--network", "host"], "true")?;
    ensure!(code == Some(125) && said.contains("--network host") && said.contains("--userns host"), "{said}");
    cluster.finish()
}
