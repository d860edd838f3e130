//! `docker stack deploy` of files as people have them: ten stacks of several services, deployed, deployed again and removed.

use anyhow::{Context, Result, ensure};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients},
    images,
};

/// Deployed at the same time, one group after the other: those of one group publish different ports.
const ROUNDS: [&[&str]; 2] =
    [&["base", "gitlab", "queue", "site", "rails"], &["monitoring", "swarm", "wordpress", "voting", "elk"]];

#[test]
fn dockers_client_deploys_the_stacks_that_people_have() -> Result<()> {
    let Some(client) = docker_clients()?.into_iter().next() else { return Ok(()) };
    let cluster = TestCluster::start(1, 1)?;
    let folder = made_ready(&cluster)?;
    let ask = |args: &[&str]| docker(&client, &cluster.node("m1").docker_socket(), args);
    for stacks in ROUNDS {
        let deploy = || -> Result<()> {
            for stack in stacks {
                let file = folder.join(format!("{stack}.yml")).display().to_string();
                ask(&["stack", "deploy", "--resolve-image", "never", "-c", &file, stack])
                    .with_context(|| format!("deploying {stack}"))?;
            }
            Ok(())
        };
        let tasks = || -> Result<BTreeSet<String>> {
            let listed: Result<Vec<String>> =
                stacks.iter().map(|stack| ask(&["stack", "ps", "-q", "--no-trunc", stack])).collect();
            Ok(listed?.iter().flat_map(|ids| ids.lines()).map(str::to_owned).collect())
        };
        deploy()?;
        for stack in stacks {
            cluster.wait_until(&format!("all of {stack} runs"), 2 * SOON, || {
                let services = ask(&["stack", "services", "--format", "{{.Name}} {{.Replicas}}", stack])?;
                let lacking: Vec<&str> = services.lines().filter(|line| !is_whole(line)).collect();
                ensure!(
                    lacking.is_empty(),
                    "{}\n{}",
                    lacking.join(", "),
                    ask(&["stack", "ps", "--no-trunc", stack])?
                );
                Ok(!services.is_empty())
            })?;
        }
        let before = tasks()?;
        deploy()?;
        ensure!(tasks()? == before, "nothing is replaced without a change");
        let listed = ask(&["stack", "ls", "--format", "{{.Name}}"])?;
        ensure!(listed.lines().collect::<BTreeSet<_>>() == stacks.iter().copied().collect(), "{listed}");
        ask(&[&["stack", "rm"], stacks].concat())?;
        for kind in ["service", "secret", "config"] {
            let left = ask(&[kind, "ls", "-q"])?;
            ensure!(left.is_empty(), "{kind}s are left: {left}");
        }
    }
    cluster.finish()
}

/// Whether a service has all its tasks: `web 2/2 (max 3 per node)`.
fn is_whole(line: &str) -> bool {
    let numbers = line.split_whitespace().nth(1).and_then(|numbers| numbers.split_once('/'));
    numbers.is_some_and(|(running, wanted)| running == wanted)
}

/// Puts the files into a folder, with what they mention beside them, and makes the cluster ready for them.
fn made_ready(cluster: &TestCluster) -> Result<PathBuf> {
    // The Docker client sends no project files.
    let folder = cluster.shared_dir("stacks")?;
    let (own, read) = (
        Path::new(env!("CARGO_MANIFEST_DIR")).join("docker/stacks"),
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../ctl/compose/tests/fixtures"),
    );
    ensure!(Command::new("cp").arg("-rT").args([&read, &folder]).status()?.success());
    for name in ["a", "config", "logs", "data", "postgres14", "redis", "public/system", "monitoring/conf"] {
        fs::create_dir_all(folder.join(name))?;
    }
    for name in ["grafana_admin.txt", "prometheus.yml"] {
        fs::write(folder.join(name), "A=1\n")?;
    }
    let mut names = BTreeSet::new();
    for stack in ROUNDS.into_iter().flatten() {
        let theirs = read.join(format!("docker/{stack}.yml"));
        let text = match theirs.is_file() {
            // Variables were filled in already.
            true => fs::read_to_string(theirs)?.replace('$', "$$"),
            false => fs::read_to_string(own.join(format!("{stack}.yml")))?,
        };
        let text = text.replace("/project", &folder.display().to_string());
        let text = text.replace("/srv", &folder.display().to_string());
        // What a newer client writes, an older one reads only as this.
        let rest = text.split_once('\n').map_or("", |(_, rest)| rest);
        let text = format!("version: \"3.9\"\n{rest}");
        // Its check looks for the title that the program gives itself.
        let text = text.replace("- sidekiq\n", "- sidekiq 6.5\n");
        names.extend(text.lines().filter_map(|line| line.trim().strip_prefix("image: ")).map(str::to_owned));
        fs::write(folder.join(format!("{stack}.yml")), text)?;
    }
    let path = cluster.dir().join("stand-in.tar");
    images::stand_in(&path, &names.iter().map(String::as_str).collect::<Vec<_>>())?;
    cluster.load(&path)?;
    cluster.shoal(&["network", "create", "traefik-public"])?;
    cluster.shoal(&["swarm", "update", "--allow", "privileged,devices"])?;
    Ok(folder)
}
