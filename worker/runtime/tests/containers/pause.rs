//! Freezing and thawing containers.

use crate::{
    exec::{Sleeper, script},
    support::{Node, Request, shim, wait},
};
use nix::sys::signal::{Signal, kill};
use worker_runtime::{ExecError, Outcome};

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
