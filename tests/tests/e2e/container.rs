//! How a container's main process is run, and what becomes of its output.

use anyhow::{Result, ensure};
use tests::cluster::{SOON, TestCluster};

fn told(cluster: &TestCluster, options: &[&str], script: &str) -> Result<String> {
    let head = ["job", "run", "-q", "--wait", "--rm"];
    cluster.shoal(&[&head, options, &["test:1", "sh", "-c", script]].concat())
}

#[test]
fn an_init_collects_what_has_ended_and_ends_as_the_program_does() -> Result<()> {
    let cluster = TestCluster::shared(1, 0)?;
    cluster.load_busybox()?;
    // The first process, whoever that is, inherits a child that ends later.
    let orphan = "(busybox sleep 0.2 &) ; busybox sleep 1; busybox ps -o stat | busybox grep -c Z; \
        cat /proc/1/comm; busybox tr '\\0' ' ' </proc/1/cmdline; echo; ls /proc/1/fd | busybox wc -l; echo hello >/proc/1/fd/1";
    let with = told(&cluster, &["--init"], orphan)?;
    // Its three streams, and where it hears of signals.
    ensure!(
        with.split_whitespace().collect::<Vec<_>>() == ["0", "shoal-init", "shoal-init", "4", "hello"],
        "{with}"
    );

    let options = ["job", "run", "-q", "--wait", "--init", "--user", "web", "test:1", "sh", "-c", "exit 7"];
    let ended = cluster.run("m1", &options)?;
    ensure!(ended.status.code() == Some(7), "{ended:?}");
    let missing = ["service", "create", "-q", "--restart-condition", "none", "--init", "test:1", "nosuch"];
    let refused = cluster.refused(&missing)?;
    ensure!(refused.contains("the image has no program `nosuch`"), "{refused}");
    cluster.finish()
}

#[test]
fn a_program_that_knows_no_signals_is_stopped_at_once_behind_an_init() -> Result<()> {
    let cluster = TestCluster::shared(1, 0)?;
    cluster.load_busybox()?;
    // As the first process it would not hear of the signal, and be killed after an hour.
    let options = "service create -q --name web --init --stop-signal SIGTERM --stop-grace-period 1h test:1 sleep 1000000";
    cluster.shoal(&options.split(' ').collect::<Vec<_>>())?;
    cluster.shoal(&["service", "scale", "-d", "web=0"])?;
    cluster.wait_until("the container has ended", SOON, || Ok(cluster.containers_running("m1")? == 0))?;
    cluster.finish()
}

#[test]
fn a_container_has_a_terminal_whose_output_is_its_log() -> Result<()> {
    let cluster = TestCluster::shared(1, 0)?;
    cluster.load_busybox()?;
    let tell =
        "test -t 0 && test -t 2 && echo $TERM; busybox tty; echo aside >&2; echo console >/dev/console";
    ensure!(told(&cluster, &["--tty"], tell)? == "xterm\r\n/dev/pts/0\r\naside\r\nconsole\r\n");
    let own = "busybox ps -o pid,tty,args >/dev/null; test -t 1 && echo yes";
    ensure!(told(&cluster, &["-t", "--init", "--user", "web"], own)? == "yes\r\n");
    ensure!(told(&cluster, &[], "test -t 1 || echo none; echo $TERM")? == "none\n\n");
    cluster.finish()
}

#[test]
fn output_that_is_not_kept_is_said_to_be_so() -> Result<()> {
    let cluster = TestCluster::shared(1, 0)?;
    cluster.load_busybox()?;
    let create = ["service", "create", "-q", "--name", "quiet", "--log-driver", "none", "test:1", "sh", "-c"];
    cluster.shoal(&[&create[..], &["while echo noise; do sleep 0; done"]].concat())?;
    let logs = cluster.run("m1", &["service", "logs", "quiet"])?;
    let said = String::from_utf8(logs.stderr)?;
    ensure!(logs.stdout.is_empty() && said.contains("the service uses --log-driver none"), "{said}");
    for (options, says) in [
        (["--log-driver", "splunk"], "use fluentd, gelf or syslog with a collector"),
        (["--log-driver", "jsonfile"], "use json-file, none, local"),
        (["--credential-spec", "file://x"], "applies only to Windows containers"),
        (["--isolation", "hyperv"], "applies only to Windows containers"),
    ] {
        let refused = cluster.refused(&[&["service", "create"], &options[..], &["test:1"]].concat())?;
        ensure!(refused.contains(says), "{options:?}: {refused}");
    }
    cluster.shoal(&["service", "update", "-q", "--log-driver", "json-file", "quiet"])?;
    cluster.wait_until("the new task's output is kept", SOON, || {
        Ok(cluster.shoal(&["service", "logs", "--raw", "--tail", "1", "quiet"])? == "noise\n")
    })?;
    cluster.finish()
}
