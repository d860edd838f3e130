//! Docker's engine commands in `shoal`, on a node outside a cluster and on a worker.

use anyhow::{Result, ensure};
use std::fs;
use tests::cluster::{SOON, TestCluster};

/// Runs commands on one node.
struct Cli<'a> {
    cluster: &'a TestCluster,
    node: &'a str,
}

impl Cli<'_> {
    /// Splits `line` at spaces, and appends each of `last` as one argument.
    fn run_with(&self, line: &str, last: &[&str]) -> Result<String> {
        let words: Vec<&str> = line.split_whitespace().chain(last.iter().copied()).collect();
        self.cluster.shoal_on(self.node, &words)
    }

    fn run(&self, line: &str) -> Result<String> {
        self.run_with(line, &[])
    }

    fn prints(&self, line: &str, expected: &str) -> Result<()> {
        let output = self.run(line)?;
        ensure!(output.trim() == expected, "`{line}` printed {output:?} instead of {expected:?}");
        Ok(())
    }

    fn mentions(&self, line: &str, expected: &[&str]) -> Result<()> {
        let output = self.run(line)?;
        ensure!(expected.iter().all(|text| output.contains(*text)), "`{line}` lacks {expected:?}: {output}");
        Ok(())
    }

    fn fails(&self, line: &str, expected: &str) -> Result<()> {
        let error = self.cluster.refused_on(self.node, &line.split_whitespace().collect::<Vec<_>>())?;
        ensure!(error.contains(expected), "`{line}` lacks {expected:?}: {error}");
        Ok(())
    }
}

#[test]
fn a_container_goes_through_its_lifecycle_outside_a_cluster() -> Result<()> {
    let cluster = TestCluster::standalone()?;
    cluster.load_busybox()?;
    let cli = Cli { cluster: &cluster, node: "m1" };
    let path = |name: &str| cluster.dir().join(name).display().to_string();

    let create = format!("create --name job -l team=a --cidfile {} test:1 sh -c", path("id"));
    let id = cli.run_with(&create, &["cat /input; echo run >>/count"])?;
    ensure!(fs::read_to_string(path("id"))? == id.trim(), "{id}");
    fs::write(path("input"), "hello\n")?;
    cli.run_with("cp -q", &[&path("input"), "job:/input"])?;
    cli.prints("start -a job", "hello")?;
    cli.prints("container start -a job", "hello")?;
    cli.run_with("cp -q", &["job:/count", &path("count")])?;
    ensure!(fs::read_to_string(path("count"))? == "run\nrun\n", "the writable layer was not kept");
    cli.fails("attach job", "shoal start --attach job")?;
    cli.prints("diff job", "A /count\nA /input")?;
    let docker_flags = "--rm=true --runtime runc --stop-timeout -1 --read-only";
    cli.mentions(&format!("run {docker_flags} test:1 cat /.dockerenv /etc/mtab"), &["proc /proc"])?;
    cli.fails("run --rm -v /:/host:ro,rprivate test:1 cat /missing", "rslave instead of rprivate")?;
    cli.mentions("ps -l -s", &["Exited (0)", "job", "(virtual "])?;

    cli.run_with("commit -c", &["LABEL stage=done", "job", "saved:1"])?;
    cli.prints("images --filter label=stage=done --format {{.Repository}}", "saved")?;
    cli.run_with("export -o", &[&path("job.tar"), "job"])?;
    cli.run_with("import", &[&path("job.tar"), "flat:1"])?;
    for image in ["saved:1", "flat:1"] {
        cli.prints(&format!("run --rm {image} cat /input"), "hello")?;
    }
    cli.prints("inspect --type image -f {{.Config.Labels.stage}} saved:1", "done")?;
    ensure!(cli.run("inspect saved:1").is_err(), "without --type, only containers are found");

    cli.run("run -d --name box -h inner -p 127.0.0.1:8080:80 --stop-signal KILL test:1 sleep 1000000")?;
    cli.prints("port box", "80/tcp -> 127.0.0.1:8080")?;
    cli.prints("exec box cat /etc/hostname", "inner")?;
    cli.mentions("top box", &["sleep 1000000"])?;
    cli.mentions("stats --no-stream", &["box"])?;
    cli.prints("pause box", "box")?;
    cli.prints("ps --filter status=paused --format {{.Names}}", "box")?;
    cli.prints("unpause box", "box")?;
    cli.prints("update --restart on-failure:2 --pids-limit 50 box", "box")?;
    cli.prints(
        "inspect -f {{.HostConfig.RestartPolicy.Name}}/{{.HostConfig.PidsLimit}} box",
        "on-failure/50",
    )?;
    cli.prints("rename box crate", "")?;
    cli.prints("restart crate", "crate")?;
    cli.prints("kill crate", "crate")?;
    cli.prints("wait crate", "137")?;
    cli.fails("logs box", "no such container on this node: box")?;
    cli.mentions("system events --since 1h --until 0s", &["container pause", "container rename"])?;

    cli.mentions("system df -v", &["Containers space usage:", "crate", "saved"])?;
    cli.mentions("container prune -f --filter label=team=a", &["Deleted Containers:", id.trim()])?;
    cli.prints("ps -a --format {{.Names}}", "crate")?;
    cli.mentions("image prune -af --filter label=stage", &["Untagged: saved:1"])?;
    cli.run("network create unused")?;
    let volume = cli.run("volume create")?;
    cli.mentions(
        "system prune -f --volumes",
        &["Deleted Containers:", "Deleted Networks:\nunused\n", volume.trim()],
    )?;
    cli.prints("ps -aq", "")?;
    cluster.finish()
}

#[test]
fn a_worker_has_local_networks_and_controls_the_containers_of_tasks() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_on(&cluster.names(), &cluster.busybox()?)?;
    let cli = Cli { cluster: &cluster, node: "w1" };

    cli.run("network create --subnet 10.78.0.0/24 lab")?;
    cli.prints("network ls --filter name=lab --format {{.Driver}}/{{.Scope}}", "bridge/local")?;
    cli.fails("network create -d overlay wide", "this node is a worker")?;
    let run = "run -d --name db --network name=lab,alias=store,ip=10.78.0.5 -v /data test:1 sh -c";
    cli.run_with(run, &["echo served >/data/index.html; exec httpd -f -p 80 -h /data"])?;
    cluster.wait_until("the alias reaches the server", SOON, || {
        cli.prints("run --rm --network lab test:1 busybox wget -qO- http://store/", "served").map(|()| true)
    })?;
    cli.prints("run --rm --network container:db test:1 busybox wget -qO- http://127.0.0.1/", "served")?;
    cli.prints("run --rm --volumes-from db:ro test:1 cat /data/index.html", "served")?;
    cli.mentions("run --rm --pid container:db --ipc container:db test:1 cat /proc/1/cmdline", &["httpd"])?;

    cli.run("run -d --name late test:1 sleep 1000000")?;
    cli.run("network connect --ip 10.78.0.6 lab late")?;
    cli.mentions("network inspect lab", &["10.78.0.5/24", "10.78.0.6/24"])?;
    cli.fails("network rm lab", "active endpoints")?;
    cli.run("network disconnect lab late")?;
    cli.prints("rm -fv db late gone", "db\nlate")?;
    cli.prints("network rm lab", "lab")?;

    let create = "service create -q --name app --constraint node.hostname==w1 --restart-delay 0s test:1";
    Cli { cluster: &cluster, node: "m1" }.run(create)?;
    let first = cli.run("ps -q --filter is-task=true")?;
    cli.prints(&format!("rm -f {first}"), first.trim())?;
    cluster.wait_until("the service replaces the task", SOON, || {
        let running = cli.run("ps -q --filter is-task=true")?;
        Ok(!running.is_empty() && running != first)
    })?;
    cluster.finish()
}
