//! The lifecycle of standalone containers: starts after an exit, restart policies, pause, rename and update.

use anyhow::{Result, ensure};
use tests::cluster::{SOON, TestCluster};

/// Appends a line to a file in the writable layer, prints the number of lines, and runs until SIGTERM or SIGUSR1.
const COUNTER: &str = "trap 'exit 3' TERM; trap 'exit 4' USR1; echo >>/runs; busybox wc -l </runs; \
                       while :; do sleep 0.05; done";

struct Engine(TestCluster);

impl Engine {
    fn start() -> Result<Self> {
        let cluster = TestCluster::standalone()?;
        cluster.load_busybox()?;
        Ok(Self(cluster))
    }

    fn shoal(&self, line: &str) -> Result<String> {
        self.0.shoal(&line.split_whitespace().collect::<Vec<_>>())
    }

    /// Runs a command line whose last argument is a shell script.
    fn script(&self, line: &str, script: &str) -> Result<String> {
        let args: Vec<&str> = line.split_whitespace().chain(["test:1", "sh", "-c", script]).collect();
        self.0.shoal(&args)
    }

    fn rejects(&self, line: &str, expected: &str) -> Result<()> {
        let error = self.0.refused(&line.split_whitespace().collect::<Vec<_>>())?;
        ensure!(error.contains(expected), "{line}: {error}");
        Ok(())
    }

    fn inspect(&self, name: &str, format: &str) -> Result<String> {
        Ok(self.0.shoal(&["inspect", "--format", format, name])?.trim().to_owned())
    }

    fn check(&self, name: &str, format: &str, expected: &str) -> Result<()> {
        let actual = self.inspect(name, format)?;
        ensure!(actual == expected, "{format} of {name} is {actual:?}, not {expected:?}");
        Ok(())
    }

    fn wait_for(&self, name: &str, format: &str, expected: &str) -> Result<()> {
        self.0.wait_until("the container has its state", SOON, || {
            self.check(name, format, expected).map(|()| true)
        })
    }

    /// Waits until a container with [`COUNTER`] has set its traps in its `runs`th run.
    fn wait_for_run(&self, name: &str, runs: u32) -> Result<()> {
        let expected: String = (1..=runs).map(|run| run.to_string() + "\n").collect();
        self.0.wait_until("the container has logged each run", SOON, || {
            let log = self.shoal(&format!("logs {name}"))?;
            ensure!(log == expected, "the log of {name} is {log:?}");
            Ok(true)
        })
    }

    fn restart_daemon(&self) -> Result<()> {
        self.0.on(self.0.node("m1").kill())?;
        self.0.on(self.0.node("m1").start())
    }
}

const STATE: &str = "{{.State.Status}} {{.State.ExitCode}} {{.RestartCount}}";
const STATUS: &str = "{{.State.Status}}";

#[test]
fn a_container_runs_again_with_its_layer_and_its_log() -> Result<()> {
    let engine = Engine::start()?;
    engine.script("create --name one -p 8080:80", COUNTER)?;
    engine.check("one", STATE, "created 0 0")?;
    engine.shoal("start one")?;
    engine.shoal("start one")?;
    engine.wait_for_run("one", 1)?;
    engine.shoal("restart one")?;
    engine.wait_for_run("one", 2)?;

    engine.shoal("pause one")?;
    engine.restart_daemon()?;
    engine.check("one", STATUS, "paused")?;
    engine.rejects("rm one", "paused")?;
    engine.shoal("unpause one")?;
    engine.rejects("unpause one", "not paused")?;
    engine.shoal("pause one")?;
    engine.shoal("stop --signal USR1 one")?;
    engine.check("one", STATE, "exited 4 0")?;
    engine.rejects("kill one", "not running")?;

    // A stopped container holds no port, and a failed start leaves it startable.
    engine.script("run -d --rm --name other -p 8080:80", COUNTER)?;
    engine.rejects("start one", "8080")?;
    engine.check("one", STATUS, "exited")?;
    engine.wait_for_run("other", 1)?;
    engine.shoal("restart other")?;
    engine.wait_for_run("other", 2)?;
    engine.rejects("rename one other", "already has the name")?;
    engine.rejects("update --restart always other", "--rm")?;
    engine.shoal("rm -f other")?;
    engine.shoal("rename one two")?;
    engine.shoal("update --memory 64m two")?;
    engine.shoal("start two")?;
    engine.wait_for_run("two", 3)?;
    engine.check("two", "{{.HostConfig.Memory}}", "67108864")?;
    engine.shoal("pause two")?;
    engine.shoal("kill two")?;
    engine.check("two", STATE, "exited 137 0")?;
    engine.shoal("rm two")?;

    engine.script("create --name brief", "echo >>/runs; busybox wc -l </runs")?;
    for expected in ["1\n", "2\n", "3\n"] {
        let output = engine.shoal("start -a brief")?;
        ensure!(output == expected, "{output:?}");
    }
    engine.shoal("restart brief")?;
    engine.shoal("wait brief")?;
    engine.shoal("rm brief")?;
    engine.0.finish()
}

#[test]
fn restart_policies_apply_to_exits_and_to_a_daemon_restart() -> Result<()> {
    let engine = Engine::start()?;
    engine.rejects("run --rm --restart always test:1", "--rm")?;
    engine.script("run -d --name limited --restart on-failure:2", "exit 7")?;
    engine.wait_for("limited", STATE, "exited 7 2")?;

    engine.script("run -d --name looping --restart unless-stopped", "exit 5")?;
    let code = engine.shoal("wait looping")?;
    ensure!(code == "5\n", "{code:?}");
    engine.wait_for("looping", STATUS, "restarting")?;
    engine.rejects("rm looping", "--force")?;
    engine.shoal("stop looping")?;
    engine.check("looping", STATUS, "exited")?;
    let count = engine.inspect("looping", "{{.RestartCount}}")?;

    engine.script("run -d --name always --restart always --stop-signal TERM", COUNTER)?;
    engine.wait_for_run("always", 1)?;
    engine.shoal("kill --signal USR1 always")?;
    engine.wait_for_run("always", 2)?;
    engine.wait_for("always", STATE, "running 0 1")?;
    engine.script("run -d --name sidecar --restart always --network container:always", COUNTER)?;
    engine.wait_for_run("sidecar", 1)?;
    engine.shoal("stop sidecar always")?;
    engine.check("always", STATE, "exited 3 1")?;

    engine.restart_daemon()?;
    engine.wait_for_run("always", 3)?;
    engine.wait_for_run("sidecar", 2)?;
    engine.check("limited", STATE, "exited 7 2")?;
    engine.check("looping", "{{.State.Status}} {{.RestartCount}}", &format!("exited {count}"))?;
    engine.shoal("rm -f limited looping sidecar always")?;
    engine.0.finish()
}

#[test]
fn health_is_reported_and_an_unhealthy_container_keeps_running() -> Result<()> {
    const HEALTH: &str = "{{.State.Status}} {{.State.Health.Status}}";
    let engine = Engine::start()?;
    let check = ["--health-cmd", "cat /ready", "--health-interval", "100ms", "--health-retries", "1"];
    let run = ["run", "-d", "--name", "probed", "--health-start-period", "1h"];
    engine.0.shoal(&[&run[..], &check[..], &["test:1", "sh", "-c", COUNTER][..]].concat())?;
    engine.check("probed", HEALTH, "running starting")?;
    engine.0.shoal(&["exec", "probed", "sh", "-c", "echo fine >/ready"])?;
    engine.wait_for("probed", HEALTH, "running healthy")?;
    let log = engine.inspect("probed", "{{json .State.Health.Log}}")?;
    ensure!(log.contains("fine"), "{log}");
    engine.shoal("exec probed busybox rm /ready")?;
    engine.wait_for("probed", HEALTH, "running unhealthy")?;
    engine.shoal("restart probed")?;
    engine.check("probed", HEALTH, "running starting")?;
    engine.shoal("rename probed renamed")?;
    engine.shoal("rm -f renamed")?;

    let events = engine.shoal("events --since 1h --until 0s --filter type=container --format {{.Action}}")?;
    let expected = [
        "create",
        "start",
        "health_status: healthy",
        "health_status: unhealthy",
        "kill",
        "die",
        "stop",
        "start",
        "restart",
        "rename",
        "kill",
        "die",
        "destroy",
    ];
    ensure!(events.lines().filter(|action| !action.starts_with("exec_")).eq(expected), "{events}");
    engine.0.finish()
}
