//! Freezing and thawing containers.

use crate::{
    exec::{Sleeper, script},
    support::{Node, Request, shim, until, wait},
};
use nix::sys::signal::{Signal, kill};
use std::{
    io::{Read, Write},
    os::{fd::OwnedFd, unix::net::UnixStream},
    process::Command,
    time::Duration,
};
use worker_runtime::{ExecError, Outcome};

const HOUR: Duration = Duration::from_secs(3600);

#[test]
fn a_paused_container_rejects_exec_and_can_be_stopped() {
    let request = Request::script("trap 'exit 7' USR1; echo ready; while true; do sleep 0.05; done");
    let sleeper = Sleeper::of(Node::new(), &request);
    sleeper.node.wait_for_line(request.task, "ready");
    let running = sleeper.node.runtime.running(request.task).unwrap().unwrap();
    running.pause().unwrap();
    assert!(running.is_paused());
    assert!(matches!(sleeper.exec(script("true")), Err(ExecError::Paused)));
    running.resume().unwrap();
    assert_eq!(sleeper.run(script("true")).0, 0);
    running.pause().unwrap();
    running.stop_with("USR1".parse().unwrap()).unwrap();
    assert_eq!(wait(&running).outcome, Outcome::Exited { code: 7, oom_killed: false });
}

#[test]
fn a_paused_container_is_killed_if_its_shim_dies() {
    let (node, request) = (Node::new(), Request::command(&["sleep", "1000"]));
    let running = node.start(&request).unwrap();
    running.pause().unwrap();
    kill(shim(&running), Signal::SIGKILL).unwrap();
    assert!(matches!(wait(&running).outcome, Outcome::SupervisorDied { .. }));
    node.wait_until_only(&["folder"], request.task);
}

#[test]
fn a_timed_freeze_ends_when_dropped_and_at_its_deadline() {
    let request = Request::command(&["sleep", "1000"]);
    let sleeper = Sleeper::of(Node::new(), &request);
    let (runtime, tasks) = (&sleeper.node.runtime, [request.task]);
    let running = runtime.running(request.task).unwrap().unwrap();
    let freeze = runtime.freeze_for(&tasks, HOUR).unwrap();
    assert!(running.is_paused());
    drop(freeze);
    assert!(!running.is_paused());
    // As with a daemon that hangs. The exec waits for the watchdog's thaw.
    let _freeze = runtime.freeze_for(&tasks, Duration::from_secs(3)).unwrap();
    assert_eq!(sleeper.run(script("true")).0, 0);
    assert!(!running.is_paused());
}

#[test]
fn the_watchdog_thaws_when_the_daemon_exits() {
    let (node, request) = (Node::new(), Request::command(&["sleep", "1000"]));
    let running = node.start(&request).unwrap();
    let (mut daemon, theirs) = UnixStream::pair().unwrap();
    let mut watchdog = Command::new(&node.config.shim_program)
        .args(["shim", "watchdog", "3600000"])
        .arg(node.runtime.cgroup_path(request.task))
        .arg(node.folder().join("marker"))
        .stdin(OwnedFd::from(theirs))
        .spawn()
        .unwrap();
    daemon.write_all(&[0]).unwrap();
    daemon.read_exact(&mut [0; 2]).unwrap();
    assert!(running.is_paused());
    drop(daemon);
    until("the container is thawed", || !running.is_paused());
    assert!(watchdog.wait().unwrap().success());
}

#[test]
fn a_new_daemon_ends_a_timed_freeze_but_not_a_pause() {
    let (node, request) = (Node::new(), Request::command(&["sleep", "1000"]));
    let running = node.start(&request).unwrap();
    let freeze = node.runtime.freeze_for(&[request.task], HOUR).unwrap();
    node.runtime.end_stale_freeze(request.task).unwrap();
    assert!(!running.is_paused());
    drop(freeze);
    running.pause().unwrap();
    node.runtime.end_stale_freeze(request.task).unwrap();
    assert!(running.is_paused());
    running.resume().unwrap();
}
