//! Containers that people run on one node, beside the services.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::process::Output;
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients, start_docker},
    images,
};

fn cluster(workers: u8) -> Result<TestCluster> {
    let cluster = TestCluster::start(1, workers)?;
    cluster.load_on(&cluster.names(), &cluster.busybox()?)?;
    Ok(cluster)
}

fn said(output: &Output) -> (Option<i32>, String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

/// A word of `inspect` about a container.
fn inspected(cluster: &TestCluster, node: &str, format: &str, name: &str) -> Result<String> {
    Ok(cluster.shoal_on(node, &["inspect", "--format", format, name])?.trim().to_owned())
}

#[test]
fn a_command_in_the_foreground_gives_its_output_and_its_code_and_leaves_nothing() -> Result<()> {
    let cluster = cluster(0)?;
    let run =
        |args: &[&str]| Ok::<_, anyhow::Error>(said(&cluster.run("m1", &[&["run", "--rm"], args].concat())?));
    let script =
        "echo $A $PWD $(busybox stat -c %a /memory); echo err >&2; cat /memory/x /proc/1/comm; exit 7";
    let memory = "/memory:size=1m,mode=700";
    let (code, out, err) =
        run(&["-e", "A=b", "-w", "/tmp", "--tmpfs", memory, "test:1", "sh", "-c", script])?;
    ensure!((code, out.as_str()) == (Some(7), "b /tmp 700\nsh\n"), "{code:?} {out} {err}");
    ensure!(err.contains("err\n") && err.contains("/memory/x"), "{err}");
    // Much of it, right before the end.
    let (code, out, err) = run(&["test:1", "busybox", "seq", "100000"])?;
    ensure!(
        code == Some(0) && out.lines().count() == 100_000,
        "{code:?}: {} lines, {err}",
        out.lines().count()
    );
    ensure!(out.ends_with("\n100000\n"), "the end is missing");

    let refused: [(&[&str], i32, &str); 9] = [
        (&["test:1", "nosuch"], 127, "the image has no program `nosuch`"),
        (&["test:1", "/etc/passwd"], 126, "/etc/passwd"),
        (&["--init", "test:1", "sh", "-c", "busybox kill -9 $$"], 137, ""),
        (&["--pull", "never", "nosuch:1"], 125, "nosuch:1"),
        (&["--memory", "lots", "test:1"], 125, "--memory"),
        (&["--entrypoint", "", "test:1"], 125, "--entrypoint"),
        (&["-it", "test:1", "sh"], 1, "standard input is not a terminal"),
        (&["--network", "front", "test:1"], 125, "network `front` was not found"),
        (&["--privileged", "test:1", "sh", "-c", "exit 4"], 4, ""),
    ];
    for (args, expected, says) in refused {
        let (code, out, err) = run(args)?;
        ensure!(code == Some(expected) && err.contains(says), "{args:?}: {code:?} {out} {err}");
    }
    let again = ["--name", "again", "-v", "kept:/data", "test:1", "true"];
    for _ in 0..5 {
        let (code, _, err) = run(&again)?;
        ensure!(code == Some(0), "the one before still has the name: {err}");
    }
    cluster.shoal(&["volume", "rm", "kept"])?;
    ensure!(cluster.shoal(&["ps", "-aq"])?.is_empty());
    cluster.finish()
}

#[test]
fn a_container_outlives_the_daemon_and_the_managers_know_nothing_of_it() -> Result<()> {
    let cluster = cluster(1)?;
    let on = |args: &[&str]| cluster.shoal_on("w1", args);
    let gate = cluster.shared_dir("gate")?;
    let volume = format!("{}:/gate:ro", gate.display());
    on(&["run", "-d", "--name", "stays", "-v", "kept:/data", "test:1", "sleep", "1000000"])?;
    let until_open = "until [ -e /gate/open ]; do sleep 0.05; done; echo through; exit 5";
    on(&["run", "-d", "--name", "ends", "-v", &volume, "test:1", "sh", "-c", until_open])?;
    on(&["run", "-d", "--rm", "--name", "goes", "-v", &volume, "test:1", "sh", "-c", until_open])?;
    let pid = inspected(&cluster, "w1", "{{.State.Pid}}", "stays")?;

    cluster.on(cluster.node("w1").kill())?;
    std::fs::write(gate.join("open"), "")?;
    cluster.on(cluster.node("w1").start())?;
    // A service whose task comes here shows that the managers have told the node all that they want of it.
    cluster.shoal(&["service", "create", "-q", "--name", "app", "--mode", "global", "test:1"])?;
    ensure!(on(&["wait", "ends"])? == "5\n", "its end was missed");
    ensure!(inspected(&cluster, "w1", "{{.State.Pid}}", "stays")? == pid, "it was started again");
    let listed = || on(&["ps", "-a", "--filter", "is-task=false", "--format", "{{.Names}} {{.Status}}"]);
    cluster.wait_until("what was to go has gone", SOON, || Ok(!listed()?.contains("goes")))?;
    let listed = listed()?;
    ensure!(listed.lines().count() == 2, "{listed}");
    ensure!(listed.contains("stays Up ") && listed.contains("ends Exited (5) "), "{listed}");
    ensure!(!cluster.shoal(&["node", "ps", "w1"])?.contains("stays"), "the managers know of it");

    ensure!(on(&["exec", "stays", "echo", "inside"])? == "inside\n");
    let refused = cluster.refused_on("w1", &["rm", "stays"])?;
    ensure!(refused.contains("shoal stop stays"), "{refused}");
    let refused = cluster.refused_on("w1", &["run", "-d", "--name", "ends", "test:1"])?;
    ensure!(refused.contains("shoal rm ends"), "{refused}");
    let refused = cluster.refused_on("w1", &["volume", "rm", "--force", "kept"])?;
    ensure!(refused.contains("stays"), "{refused}");
    on(&["stop", "--time", "1", "stays"])?;
    ensure!(on(&["wait", "stays"])? == "137\n");
    on(&["rm", "stays", "ends"])?;
    on(&["volume", "rm", "--force", "kept"])?;
    let left = on(&["ps", "-a", "--format", "{{.Names}}"])?;
    ensure!(left.lines().count() == 1 && left.starts_with("app."), "{left}");
    cluster.finish()
}

#[test]
fn a_container_that_was_run_on_a_manager_is_known_to_every_command() -> Result<()> {
    let cluster = cluster(0)?;
    let script = "echo hello | busybox tee /tmp/file; exec sleep 1000000";
    cluster.shoal(&["run", "-d", "--name", "box", "test:1", "sh", "-c", script])?;
    cluster.wait_until("its output arrives", SOON, || Ok(cluster.shoal(&["logs", "box"])? == "hello\n"))?;
    let copy = cluster.dir().join("copy").display().to_string();
    cluster.shoal(&["cp", "-q", "box:/tmp/file", &copy])?;
    ensure!(std::fs::read_to_string(copy)? == "hello\n");
    ensure!(cluster.shoal(&["stats", "--no-stream", "box"])?.contains("box"));
    ensure!(cluster.refused(&["logs", "crate"])?.contains("service, slot or task `crate` not found"));
    cluster.shoal(&["rm", "-f", "box"])?;

    // What is in a volume without a name is lost only if that is asked for.
    let volumes = || cluster.shoal(&["volume", "ls", "--format", "{{.Name}}"]);
    let write = ["-v", "/data", "test:1", "sh", "-c", "echo kept >/data/file"];
    cluster.shoal(&[&["run", "--name", "db"], &write[..]].concat())?;
    cluster.shoal(&["rm", "db"])?;
    let kept = volumes()?.trim().to_owned();
    let again = format!("{kept}:/data");
    ensure!(cluster.shoal(&["run", "--rm", "-v", &again, "test:1", "cat", "/data/file"])? == "kept\n");
    cluster.shoal(&["volume", "rm", &kept])?;
    cluster.shoal(&[&["run", "--rm"], &write[..]].concat())?;
    cluster.shoal(&[&["run", "--name", "db"], &write[..]].concat())?;
    cluster.shoal(&["rm", "--volumes", "db"])?;
    ensure!(volumes()?.trim().is_empty(), "{}", volumes()?);
    cluster.finish()
}

#[test]
fn a_containers_name_goes_before_another_ones_id_that_begins_so() -> Result<()> {
    let cluster = cluster(0)?;
    cluster.shoal(&["service", "create", "-q", "--name", "app", "test:1"])?;
    let task = cluster.shoal(&["service", "ps", "-q", "app"])?;
    let name = &task[..4];
    let script = "echo own; exec sleep 1000000";
    cluster.shoal(&["run", "-d", "--name", name, "-e", "A=own", "test:1", "sh", "-c", script])?;
    cluster.wait_until("its output arrives", SOON, || Ok(cluster.shoal(&["logs", name])? == "own\n"))?;
    ensure!(cluster.shoal(&["exec", name, "sh", "-c", "echo $A"])? == "own\n");
    cluster.shoal(&["rm", "-f", name])?;
    cluster.finish()
}

#[test]
fn ports_of_the_node_lead_to_a_container_and_to_one_only() -> Result<()> {
    let cluster = cluster(1)?;
    let serve = "echo $NAME >/tmp/index.html; httpd -f -p 80 -h /tmp";
    let run = |name: &str, port: &str| {
        let variable = format!("NAME={name}");
        cluster.run(
            "w1",
            &["run", "-d", "--name", name, "-e", &variable, "-p", port, "test:1", "sh", "-c", serve],
        )
    };
    ensure!(run("named", "8080:80")?.status.success());
    ensure!(run("chosen", "80")?.status.success());
    let listens = cluster.dir().join("listens.tar");
    images::busybox(&listens, "listens:1", json!({ "ExposedPorts": { "80/tcp": {} } }))?;
    cluster.load_on(&["w1"], &listens)?;
    let all = ["run", "-d", "--name", "all", "-e", "NAME=all", "-P", "listens:1", "sh", "-c", serve];
    cluster.shoal_on("w1", &all)?;
    let bound = "{{(index (index .NetworkSettings.Ports \"80/tcp\") 0).HostPort}}";
    let port = |name: &str| inspected(&cluster, "w1", bound, name)?.parse::<u16>().context("a port");
    for (name, port) in [("named", 8080), ("chosen", port("chosen")?), ("all", port("all")?)] {
        cluster.wait_until("the port leads to the container", SOON, || {
            Ok(cluster.http("m1", "w1", port)?.contains(name))
        })?;
    }
    let (code, _, err) = said(&run("second", "8080:80")?);
    ensure!(code == Some(125) && err.contains("8080"), "{code:?} {err}");
    cluster.shoal_on("w1", &["rm", "-f", "named", "second"])?;
    ensure!(run("third", "8080:80")?.status.success(), "the port is free again");
    cluster.shoal_on("w1", &["rm", "-f", "chosen", "third", "all"])?;
    cluster.finish()
}

#[test]
fn dockers_client_runs_containers_as_it_does_on_a_docker_engine() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = cluster(0)?;
    let socket = cluster.node("m1").docker_socket();
    for client in clients {
        for (script, code, says) in
            [("echo $A; exit 7", 7, "b\n"), ("busybox seq 1000 | busybox tail -n 1", 0, "1000\n")]
        {
            let args = ["run", "--rm", "-e", "A=b", "test:1", "sh", "-c", script];
            let output = start_docker(&client, &socket, &args)?.wait_with_output()?;
            let (ended, out, _) = said(&output);
            ensure!((ended, out.as_str()) == (Some(code), says), "{client:?} {script}: {ended:?} {out}");
        }
        for _ in 0..5 {
            let again =
                start_docker(&client, &socket, &["run", "--rm", "--name", "again", "test:1", "true"])?;
            ensure!(
                again.wait_with_output()?.status.success(),
                "{client:?}: the one before still has the name"
            );
        }
        let own = ["run", "--rm", "--entrypoint", "", "test:1", "echo", "alone"];
        let (ended, out, _) = said(&start_docker(&client, &socket, &own)?.wait_with_output()?);
        ensure!((ended, out.as_str()) == (Some(0), "alone\n"), "{client:?}: {ended:?} {out}");
        let missing = start_docker(&client, &socket, &["run", "--rm", "test:1", "nosuch"])?.wait()?;
        ensure!(missing.code() == Some(127), "{client:?}: {missing:?}");

        let docker = |args: &[&str]| docker(&client, &socket, args);
        let id = docker(&["run", "-d", "--name", "web", "-v", "kept:/data", "test:1"])?;
        let listed = docker(&["ps", "--no-trunc", "--format", "{{.ID}} {{.Names}}"])?;
        ensure!(listed == format!("{} web\n", id.trim()), "{listed}");
        ensure!(docker(&["exec", "web", "echo", "inside"])? == "inside\n");
        docker(&["stop", "-t", "1", "web"])?;
        ensure!(docker(&["wait", "web"])? == "137\n");
        docker(&["rm", "web"])?;
        ensure!(docker(&["ps", "-aq"])?.is_empty());

        let unnamed = || docker(&["volume", "ls", "-q", "--filter", "label=com.docker.volume.anonymous"]);
        for remove in [&["rm", "db"][..], &["rm", "-v", "db"]] {
            docker(&["run", "--name", "db", "-v", "/data", "test:1", "true"])?;
            docker(remove)?;
            // The first one's stays, and the second one's goes.
            ensure!(unnamed()?.lines().count() == 1, "{client:?} {remove:?}: {}", unnamed()?);
        }
        docker(&["volume", "prune", "-f"])?;
        ensure!(unnamed()?.is_empty(), "{client:?}");
    }
    cluster.finish()
}
