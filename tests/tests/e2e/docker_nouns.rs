//! Docker's own client makes, changes and removes networks, secrets, configs and nodes.

use anyhow::{Result, ensure};
use std::path::Path;
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients},
};

#[test]
fn dockers_client_manages_networks_secrets_configs_and_nodes() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let socket = cluster.node("m1").docker_socket();
    for client in clients {
        let ask = |args: &[&str]| docker(&client, &socket, args);
        networks(&cluster, &ask)?;
        payloads(&cluster, &ask)?;
        nodes(&cluster, &ask)?;
        system(&ask)?;
    }
    cluster.finish()
}

type Ask<'a> = dyn Fn(&[&str]) -> Result<String> + 'a;

fn is(told: &str, expected: &str) -> Result<()> {
    ensure!(told == expected, "expected {expected:?}, not {told:?}");
    Ok(())
}

/// Whether the client says that there is no such thing. Older clients have words of their own for it.
fn lacks(answer: Result<String>, name: &str) -> Result<()> {
    let refused = answer.err().map(|error| error.to_string()).unwrap_or_default();
    let is_said = refused.contains("not found") || refused.contains("No such");
    ensure!(is_said && refused.contains(name), "`{name}` is not said to be missing: {refused:?}");
    Ok(())
}

fn refuses(answer: Result<String>, words: &str) -> Result<()> {
    match answer {
        Ok(told) => anyhow::bail!("not refused with `{words}`, but answered: {told}"),
        Err(refused) => {
            ensure!(refused.to_string().contains(words), "no `{words}` in {refused}");
            Ok(())
        }
    }
}

fn networks(cluster: &TestCluster, ask: &Ask<'_>) -> Result<()> {
    let create =
        ["network", "create", "-d", "overlay", "--subnet", "10.77.0.0/24", "--label", "a=b", "front"];
    let id = ask(&create)?;
    let shown = ask(&["network", "inspect", "-f", "{{.Driver}} {{(index .IPAM.Config 0).Subnet}}", "front"])?;
    is(&shown, "overlay 10.77.0.0/24\n")?;
    is(&ask(&["network", "ls", "-q", "--no-trunc", "--filter", "label=a=b"])?, &id)?;
    let own =
        ask(&["network", "ls", "--filter", "type=builtin", "--format", "{{.Name}} {{.Driver}} {{.Scope}}"])?;
    is(&own, "bridge bridge local\nhost host local\nnone null local\n")?;
    refuses(ask(&["network", "rm", "host"]), "pre-defined network and cannot be removed")?;
    refuses(ask(&["network", "create", "-d", "overlay", "front"]), "already in use")?;

    // As `docker stack rm` does it: the network goes right after its service, whose task takes a while to stop.
    cluster.shoal(&["service", "create", "-q", "--name", "web", "--network", "front", "test:1"])?;
    refuses(ask(&["network", "rm", "front"]), "in use by service `web`")?;
    cluster.shoal(&["service", "rm", "web"])?;
    is(&ask(&["network", "rm", "front"])?, "front\n")?;

    ask(&["network", "create", "--attachable", "side"])?;
    cluster.shoal(&["service", "create", "-q", "--name", "web", "test:1"])?;
    ask(&["network", "connect", "--alias", "www", "side", "web.1"])?;
    let addresses = || cluster.container("web")?.sh("ip -o -4 address");
    let before = addresses()?;
    ask(&["network", "disconnect", "side", "web.1"])?;
    ensure!(addresses()?.lines().count() + 1 == before.lines().count(), "{before}");
    cluster.shoal(&["service", "rm", "web"])?;
    ask(&["network", "rm", "side"])?;

    ask(&["network", "create", "unused"])?;
    ensure!(ask(&["network", "prune", "-f"])?.contains("unused"));
    lacks(ask(&["network", "inspect", "unused"]), "unused")
}

fn payloads(cluster: &TestCluster, ask: &Ask<'_>) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let file = |name: &str, text: &str| -> Result<String> {
        let path = folder.path().join(name);
        std::fs::write(&path, text)?;
        Ok(path.display().to_string())
    };
    let one = file("one", "hunter2")?;
    for kind in ["secret", "config"] {
        let id = ask(&[kind, "create", "--label", "a=b", "key", &one])?;
        is(&ask(&[kind, "ls", "-q", "--filter", "name=key"])?, &id)?;
        is(&ask(&[kind, "inspect", "-f", "{{.Spec.Name}} {{.Spec.Labels.a}}", "key"])?, "key b\n")?;
        refuses(ask(&[kind, "create", "key", &one]), "already exists")?;
    }
    ensure!(ask(&["config", "inspect", "--pretty", "key"])?.contains("hunter2"));

    cluster.shoal(&["service", "create", "-q", "--name", "web", "--secret", "key", "test:1"])?;
    refuses(ask(&["secret", "rm", "key"]), "in use by service `web`")?;
    cluster.shoal(&["service", "rm", "web"])?;
    for kind in ["secret", "config"] {
        is(&ask(&[kind, "rm", "key"])?, "key\n")?;
        lacks(ask(&[kind, "inspect", "key"]), "key")?;
    }
    Ok(())
}

fn nodes(cluster: &TestCluster, ask: &Ask<'_>) -> Result<()> {
    is(&ask(&["node", "update", "--availability", "pause", "--label-add", "tier=front", "w1"])?, "w1\n")?;
    let shown = ask(&["node", "inspect", "-f", "{{.Spec.Availability}} {{.Spec.Labels.tier}}", "w1"])?;
    is(&shown, "pause front\n")?;
    ask(&["node", "update", "--availability", "active", "--label-rm", "tier", "w1"])?;
    is(&ask(&["node", "ls", "--filter", "name=w1", "--format", "{{.Availability}}"])?, "Active\n")?;
    is(&ask(&["node", "inspect", "-f", "{{.Description.Hostname}}", "self"])?, "m1\n")?;
    ask(&["node", "ps", "self"])?;
    ask(&["node", "promote", "w1"])?;
    is(&ask(&["node", "inspect", "-f", "{{.Spec.Role}}", "w1"])?, "manager\n")?;
    ask(&["node", "demote", "w1"])?;
    cluster.wait_until("w1 is demoted", SOON, || {
        refuses(ask(&["node", "rm", "w1"]), "is not down").map(|()| true)
    })
}

fn system(ask: &Ask<'_>) -> Result<()> {
    ensure!(ask(&["images", "--format", "{{.Repository}}:{{.Tag}}"])?.contains("test:1\n"));
    is(&ask(&["images", "-q", "test:none"])?, "")?;
    ensure!(ask(&["system", "df"])?.contains("Images"));
    ensure!(Path::new(ask(&["info", "-f", "{{.DockerRootDir}}"])?.trim()).is_absolute());
    Ok(())
}
