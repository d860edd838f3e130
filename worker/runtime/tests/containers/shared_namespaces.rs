//! Containers in the PID and IPC namespaces of another container.

use crate::{
    exec::{Sleeper, script},
    support::{Node, Request, text, wait},
};
use proto::model::Propagation;
use worker_core::oci_spec::{
    ResolvedMount, ResolvedSource,
    standalone::{self, JoinedNamespaces},
};
use worker_runtime::{Outcome, StagedMount, StagedOrigin, logs::LogOptions};

#[test]
fn a_container_shares_processes_and_memory_with_another_and_leaves_no_process() {
    let first = Request::script("echo shared >/dev/shm/file; echo ready; exec sleep 1000000");
    let sleeper = Sleeper::of(Node::new(), &first);
    let node = &sleeper.node;
    node.wait_for_line(first.task, "ready");
    let pid = node.runtime.running(first.task).unwrap().unwrap().pid();

    let mut second = Request::script("sleep 777 & cat /dev/shm/file; [ $$ != 1 ] && readlink /proc/1/ns/ipc");
    let at = node.runtime.dir(second.task).staged(0);
    let source = ResolvedSource::Path(at.clone());
    second.mounts = vec![ResolvedMount { target: "/dev/shm".into(), read_only: false, source }];
    let (origin, propagation) =
        (StagedOrigin::Container { pid, path: "/dev/shm".into() }, Propagation::RPrivate);
    second.staged = vec![StagedMount { at, origin, subpath: None, propagation, is_containers: false }];
    let mut start = node.describe(&second);
    let path = |kind: &str| Some(format!("/proc/{pid}/ns/{kind}").into());
    let joined = JoinedNamespaces { pid: path("pid"), ipc: path("ipc") };
    standalone::join(&mut start.spec, &joined);
    let record = wait(&node.runtime.start(&start).unwrap());

    let output = text(&node.read(second.task, LogOptions::default()));
    assert_eq!(record.outcome, Outcome::Exited { code: 0, oom_killed: false }, "{output}");
    let (_, ipc, _) = sleeper.run(script("readlink /proc/self/ns/ipc"));
    assert_eq!(output, format!("shared\n{}", ipc.trim()));
    let (_, processes, _) = sleeper.run(script("ps"));
    assert!(!processes.contains("777"), "{processes}");
}
