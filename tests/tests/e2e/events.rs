//! What happens in the cluster, told as it happens, by the command line and to docker's own client.

use anyhow::{Context, Result, ensure};
use std::{
    io::{BufRead, BufReader},
    process::Child,
    sync::mpsc::{Receiver, channel},
    thread,
    time::{SystemTime, UNIX_EPOCH},
};
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients, start_docker},
};

/// A program that runs, and the lines that it prints.
struct Follower {
    program: Child,
    lines: Receiver<String>,
}

impl Follower {
    fn new(mut program: Child) -> Result<Self> {
        let output = program.stdout.take().context("its output is a pipe")?;
        let (sender, lines) = channel();
        // Ends with the program.
        thread::spawn(move || {
            BufReader::new(output).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Ok(Self { program, lines })
    }

    fn says(&self, expected: &str) -> Result<()> {
        let line =
            self.lines.recv_timeout(SOON).with_context(|| format!("nothing said, not `{expected}`"))?;
        ensure!(line == expected, "`{line}` instead of `{expected}`");
        Ok(())
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let _ = self.program.kill();
        let _ = self.program.wait();
    }
}

#[test]
fn who_follows_events_misses_none_when_the_leader_is_lost() -> Result<()> {
    let cluster = TestCluster::start(3, 0)?;
    cluster.wait_until("m1 leads", SOON, || {
        let leads = cluster.shoal(&["node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"])?;
        Ok(leads.contains("m1 Leader"))
    })?;
    let format = "{{.Action}} {{.Actor.Attributes.name}}";
    let args = ["events", "--filter", "type=network", "--filter", "event=create", "--format", format];
    let args = [&args[..], &["--since", "1h"]].concat();
    let mut followers = vec![Follower::new(cluster.spawn("m2", &args)?)?];
    for client in docker_clients()? {
        followers.push(Follower::new(start_docker(&client, &cluster.node("m2").docker_socket(), &args)?)?);
    }
    cluster.shoal(&["network", "create", "before"])?;
    for follower in &followers {
        // It was made with the cluster.
        follower.says("create ingress")?;
        follower.says("create before")?;
    }
    cluster.on(cluster.node("m1").kill())?;
    cluster.wait_until("another manager leads", SOON, || {
        cluster.shoal_on("m3", &["network", "create", "after"]).map(|_| true)
    })?;
    for follower in &followers {
        follower.says("create after")?;
    }
    // The new leader knows what happened under the old one.
    let told = cluster.shoal_on("m3", &[&args[..], &["--until", "0s"]].concat())?;
    ensure!(
        told.lines().skip_while(|line| *line != "create before").eq(["create before", "create after"]),
        "{told}"
    );
    cluster.finish()
}

#[test]
fn a_process_that_runs_out_of_memory_is_told_whether_its_container_runs_on_or_ends() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let eat = "dd if=/dev/zero of=/dev/null bs=60M count=1";
    let script = format!("{eat}; until [ -e /go ]; do sleep 1; done; exec {eat}");
    let head = ["service", "create", "-q", "--name", "web", "--limit-memory", "16m"];
    let rest = ["--restart-condition", "none", "test:1", "sh", "-c", &script];
    cluster.shoal(&[&head[..], &rest].concat())?;
    let ask = ["events", "--since", "1h", "--until", "0s", "--filter", "type=container"];
    let ask = [&ask[..], &["--format", "{{.Action}}"]].concat();
    cluster.wait_until("it is told", SOON, || Ok(cluster.shoal(&ask)? == "start\noom\n"))?;
    ensure!(cluster.running("web")?.len() == 1);
    cluster.shoal(&["exec", "web", "sh", "-c", ": > /go"])?;
    cluster.wait_until("its end is told", SOON, || Ok(cluster.shoal(&ask)? == "start\noom\noom\ndie\n"))?;
    cluster.finish()
}

#[test]
fn containers_that_were_run_on_a_node_are_told_there_among_what_happens_in_the_cluster() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_on(&cluster.names(), &cluster.busybox()?)?;
    for node in ["m1", "w1"] {
        let ended = cluster.run(node, &["run", "--name", "box", "test:1", "sh", "-c", "exit 3"])?;
        ensure!(ended.status.code() == Some(3), "{ended:?}");
        cluster.shoal_on(node, &["rm", "box"])?;
    }
    cluster.shoal(&["network", "create", "after"])?;
    let format = "{{.Action}} {{.Actor.Attributes.name}}";
    let ask = ["events", "--since", "1h", "--filter", "type=container", "--filter", "type=network"];
    let actions = ["event=create", "event=start", "event=die", "event=destroy"].map(|it| ["--filter", it]);
    let ask = [&ask[..], actions.as_flattened(), &["--format", format, "--until"]].concat();
    let life = "create box\nstart box\ndie box\ndestroy box\n";
    let on_manager = format!("create ingress\n{life}create after\n");
    // Clients count in whole seconds.
    let until = (SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() + 1).to_string();
    for (node, expected) in [("m1", on_manager.as_str()), ("w1", life)] {
        let told = cluster.shoal_on(node, &[&ask[..], &["0s"]].concat())?;
        ensure!(told == expected, "{node}: {told}");
        for client in docker_clients()? {
            let ask = [&ask[..], &[until.as_str()]].concat();
            let told = docker(&client, &cluster.node(node).docker_socket(), &ask)?;
            ensure!(told == expected, "{node}: {told}");
        }
    }
    cluster.finish()
}

#[test]
fn the_life_of_a_service_is_told_with_what_changed() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    cluster.shoal(&["service", "create", "-q", "--name", "web", "test:1"])?;
    cluster.shoal(&["service", "scale", "web=2"])?;
    cluster.shoal(&["service", "rm", "web"])?;
    cluster.wait_until("its containers have ended", SOON, || {
        let ended = cluster.shoal(&["events", "--since", "1h", "--until", "0s", "--filter", "event=die"])?;
        Ok(ended.lines().count() == 2)
    })?;
    let actions = |target: &str| {
        cluster.shoal(&[
            "events",
            "--since",
            "1h",
            "--until",
            "0s",
            "--format",
            "{{.Type}} {{.Action}}",
            target,
        ])
    };
    let of_slot = "container start\ncontainer die\n";
    ensure!(actions("web.2")? == of_slot, "{}", actions("web.2")?);
    let task =
        ["events", "--since", "1h", "--until", "0s", "--filter", "event=start", "--format", "{{.Actor.ID}}"];
    let task = cluster.shoal(&[&task[..], &["web.2"]].concat())?;
    ensure!(actions(task.trim())? == of_slot, "{}", actions(task.trim())?);
    let (of_service, all) = (actions("web")?, ["service create", "service update", "service remove"]);
    let told = |what: &str| of_service.lines().filter(|line| *line == what).count();
    ensure!(all.map(told) == [1; 3] && told("container start") == 2, "{of_service}");
    ensure!(!of_service.contains("network") && actions("other")?.is_empty(), "{of_service}");

    let format = "{{.Type}} {{.Action}} {{index .Actor.Attributes \"replicas.new\"}}";
    // Clients count in whole seconds.
    let until = (SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() + 1).to_string();
    for client in docker_clients()? {
        let ask = |args: &[&str]| {
            let args = [&["events", "--since", "1h", "--until", &until], args].concat();
            docker(&client, &cluster.node("m1").docker_socket(), &args)
        };
        let told = ask(&["--filter", "service=web", "--format", format])?;
        ensure!(told == "service create \nservice update 2\nservice remove \n", "{told}");
        let containers =
            ask(&["--filter", "type=container", "--filter", "image=test", "--format", "{{.Action}}"])?;
        ensure!(
            containers.trim_end_matches("destroy\n") == "create\nstart\nkill\ndie\nstop\n",
            "only its own task: {containers}"
        );
    }
    cluster.finish()
}
