//! What survives a restart of the daemon, and what happens when a shim dies.

use crate::support::{Node, Request, shim, until, wait};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use std::{
    fs,
    net::UdpSocket,
    os::{fd::AsFd, unix::fs::symlink},
    path::Path,
    thread,
};
use worker_runtime::{ContainerPresence, Outcome, Running, Runtime, RuntimeConfig, StartError};

fn is_running(pid: u32) -> bool {
    let state = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    state.rsplit(')').next().is_some_and(|rest| !rest.trim().is_empty() && !rest.trim().starts_with('Z'))
}

#[test]
fn a_new_daemon_finds_the_container_and_learns_its_exit_code() {
    let node = Node::new();
    let fifo = tempfile::tempdir().unwrap();
    let gate = fifo.path().join("gate");
    nix::unistd::mkfifo(&gate, nix::sys::stat::Mode::S_IRWXU).unwrap();
    let mut request = Request::script("read line < /gate/gate; exit $line");
    let source = worker_core::oci_spec::ResolvedSource::Path(fifo.path().into());
    let mount = worker_core::oci_spec::ResolvedMount { target: "/gate".into(), read_only: false, source };
    request.mounts = vec![mount];
    let pid = node.start(&request).unwrap().pid();

    let restarted = Runtime::open(node.config.clone()).unwrap();
    assert_eq!(restarted.list().unwrap(), [request.task]);
    let Some(ContainerPresence::Running(found)) = restarted.find(request.task).unwrap() else {
        panic!("it runs")
    };
    assert_eq!(found.pid(), pid);
    fs::write(&gate, "5\n").unwrap();
    assert_eq!(wait(&found).outcome, Outcome::Exited { code: 5, oom_killed: false });
    // And once more, when there is only the record.
    let Some(ContainerPresence::Exited(record)) = restarted.find(request.task).unwrap() else {
        panic!("it ended")
    };
    assert_eq!(record.outcome, Outcome::Exited { code: 5, oom_killed: false });
}

#[test]
fn a_socket_that_the_supervisor_holds_outlives_the_daemon_and_loses_nothing() {
    let node = Node::new();
    let request = Request::script("sleep 1000");
    let running = node.start(&request).unwrap();
    assert_eq!(running.held().unwrap().len(), 0);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = socket.local_addr().unwrap();
    running.hold(&[socket.as_fd()]).unwrap();
    drop(socket);
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(b"meanwhile", address).unwrap();

    let restarted = Runtime::open(node.config.clone()).unwrap();
    let Some(ContainerPresence::Running(found)) = restarted.find(request.task).unwrap() else {
        panic!("it runs")
    };
    let mut held = found.held().unwrap();
    let socket = UdpSocket::from(held.pop().unwrap());
    assert_eq!((held.len(), socket.local_addr().unwrap()), (0, address));
    let mut inbox = [0; 64];
    let length = socket.recv(&mut inbox).unwrap();
    assert_eq!(&inbox[..length], b"meanwhile");
    drop(socket);
    assert_eq!(found.held().unwrap().len(), 1, "it holds on");
    found.hold(&[]).unwrap();
    UdpSocket::bind(address).expect("nobody holds it any more");
    found.kill().unwrap();
    wait(&found);
}

#[test]
fn a_container_that_nobody_knows_is_not_found() {
    let node = Node::new();
    assert!(node.runtime.find(Request::command(&["true"]).task).unwrap().is_none());
}

#[test]
fn a_container_without_its_shim_is_lost_and_cleaned_up() {
    let node = Node::new();
    let request = Request::script("sleep 1000 & sleep 1000");
    let running = node.start(&request).unwrap();
    kill(shim(&running), Signal::SIGKILL).unwrap();
    let Some(ContainerPresence::Lost(record)) = node.runtime.find(request.task).unwrap() else {
        panic!("it is lost")
    };
    assert!(matches!(record.outcome, Outcome::SupervisorDied { .. }));
    assert!(record.error().unwrap().starts_with("its shim died"));
    // The first process of a namespace ends when all others have.
    until("the end of its main process", || !is_running(running.pid()));
    node.wait_until_only(&["folder"], request.task);
    // It stays what it was found to be.
    assert!(
        matches!(node.runtime.find(request.task).unwrap(), Some(ContainerPresence::Exited(again)) if again == record)
    );
}

#[test]
fn how_a_container_ended_is_told_until_a_full_disk_has_room_to_write_it_down() {
    let node = Node::new();
    let request = Request::command(&["sleep", "1000"]);
    let running = node.start(&request).unwrap();
    let record = running.dir().exit_record();
    // The record is written there before it gets its name.
    let draft = record.with_extension("json.new");
    symlink("/dev/full", &draft).unwrap();
    running.kill().unwrap();
    let restarted = Runtime::open(node.config.clone()).unwrap();
    let killed = Outcome::Exited { code: 137, oom_killed: false };
    until("its end", || {
        let found = restarted.find(request.task).unwrap();
        matches!(found, Some(ContainerPresence::Exited(record)) if record.outcome == killed)
    });
    fs::remove_file(draft).unwrap();
    until("the record", || record.exists());
    node.wait_until_only(&["folder"], request.task);
}

#[test]
fn whoever_waits_learns_that_the_shim_died() {
    let node = Node::new();
    let request = Request::command(&["sleep", "1000"]);
    let running = node.start(&request).unwrap();
    kill(shim(&running), Signal::SIGKILL).unwrap();
    assert!(matches!(wait(&running).outcome, Outcome::SupervisorDied { .. }));
    until("the end of the main process", || !is_running(running.pid()));
}

#[test]
fn an_interrupted_start_is_cleaned_up() {
    let node = Node::new();
    let request = Request::command(&["true"]);
    // The daemon was killed after it had made the folder.
    node.runtime.dir(request.task).create().unwrap();
    assert!(matches!(node.runtime.find(request.task).unwrap(), Some(ContainerPresence::Lost(_))));
    node.runtime.remove(request.task).unwrap();
    assert!(!Path::new(node.runtime.dir(request.task).path()).exists());
}

/// Starts a container, and does something when that has been asked for and its shim has not begun.
fn start_and_meanwhile(node: &Node, request: &Request, act: impl FnOnce()) -> Result<Running, StartError> {
    let first = node.start(&Request::command(&["sleep", "1000"])).unwrap();
    let status = fs::read_to_string(format!("/proc/{}/status", shim(&first))).unwrap();
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:")).unwrap();
    let fork_server = Pid::from_raw(parent.trim().parse().unwrap());
    kill(fork_server, Signal::SIGSTOP).unwrap();
    thread::scope(|scope| {
        let starting = scope.spawn(|| node.start(request));
        until("the call for a shim", || node.runtime.dir(request.task).shim_log().exists());
        act();
        kill(fork_server, Signal::SIGCONT).unwrap();
        starting.join().unwrap()
    })
}

#[test]
fn whoever_asks_for_a_container_that_is_about_to_start_does_not_end_it() {
    let (node, request) = (Node::new(), Request::command(&["sleep", "1000"]));
    let started = start_and_meanwhile(&node, &request, || {
        assert!(node.runtime.running(request.task).unwrap().is_none());
    });
    let pid = started.unwrap().pid();
    let found = node.runtime.find(request.task).unwrap();
    assert!(matches!(found, Some(ContainerPresence::Running(running)) if running.pid() == pid));
}

#[test]
fn a_container_that_counts_as_lost_before_its_shim_has_begun_does_not_start() {
    let (node, request) = (Node::new(), Request::command(&["sleep", "1000"]));
    let restarted = Runtime::open(node.config.clone()).unwrap();
    let started = start_and_meanwhile(&node, &request, || {
        assert!(matches!(restarted.find(request.task).unwrap(), Some(ContainerPresence::Lost(_))));
    });
    assert!(matches!(started, Err(StartError::Silent { .. })), "{started:?}");
    node.wait_until_only(&[], request.task);
}

#[test]
fn a_container_of_an_earlier_name_of_the_node_is_removed_with_its_processes() {
    let node = Node::new();
    let request = Request::script("sleep 1000 & sleep 1000");
    let running = node.start(&request).unwrap();
    // As after it has joined another cluster.
    let config = RuntimeConfig { node_short: "another".into(), ..node.config.clone() };
    Runtime::open(config).unwrap().remove(request.task).unwrap();
    assert!(!is_running(running.pid()));
    node.wait_until_only(&[], request.task);
}

#[test]
fn everything_of_a_node_can_be_ended_at_once() {
    let node = Node::new();
    let running: Vec<Running> =
        (0..3).map(|_| node.start(&Request::command(&["sleep", "1000"])).unwrap()).collect();
    node.runtime.remove_node_cgroups().unwrap();
    for one in &running {
        assert_eq!(wait(one).outcome, Outcome::Exited { code: 137, oom_killed: false });
    }
}
