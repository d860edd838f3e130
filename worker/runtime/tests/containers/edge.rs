//! Containers that run the edge proxy, without an image and without an exec.

use crate::support::{Node, PROGRAM, RUNTIME, Request, text, wait};
use std::{env, fs};
use worker_core::{edge, oci_spec::NetworkNamespace, user_map::UserMap};
use worker_runtime::{ContainerStart, Outcome, logs::LogOptions};

/// Starts the test shim's proxy, checks its confinement, and stops it. `root` is the ID of the container's root on the host.
fn check_proxy(users: Option<UserMap>, root: u32) {
    // Another binary has the real proxy, and other runtimes cannot run one.
    if [PROGRAM, RUNTIME].iter().any(|name| env::var_os(name).is_some()) {
        return test_skip::unsupported_host(&format!("{PROGRAM} or {RUNTIME} replaces the test shim"));
    }
    let node = Node::new();
    let mut request = Request { users, ..Request::command(&[]) };
    request.container = edge::container(&request.container);
    let namespaces = request.users.as_ref().map(|users| node.runtime.namespaces(users).unwrap());
    let network = namespaces.as_ref().map_or(NetworkNamespace::Isolated, |made| {
        NetworkNamespace::Path(format!("/proc/{}/ns/net", made.process()).into())
    });
    let start =
        ContainerStart { is_edge: true, lower_dirs: Vec::new(), ..node.describe_in(&request, &network) };
    let running = node.runtime.start(&start).unwrap();
    node.wait_for_line(request.task, "ready");
    assert_eq!(
        text(&node.read(request.task, LogOptions::default())),
        format!("task {}\ndumpable Ok(false)\nvariables 0\nwritable false\nthread true\nready", request.task)
    );

    let process = format!("/proc/{}", running.pid());
    let status = fs::read_to_string(format!("{process}/status")).unwrap();
    let field = |name: &str| {
        let value = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        value.unwrap().split_whitespace().collect::<Vec<_>>()
    };
    for set in ["CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb"] {
        assert_eq!(field(set), ["0000000000000000"], "{set}");
    }
    assert_eq!([field("Name"), field("NoNewPrivs"), field("Seccomp")], [["shoal-edge"], ["1"], ["2"]]);
    assert_eq!(field("Uid"), [(root + edge::USER_ID).to_string().as_str(); 4]);
    let names = |directory: &str| {
        let entries = fs::read_dir(format!("{process}/{directory}")).unwrap();
        let mut names: Vec<String> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    };
    assert_eq!(names("fd"), ["0", "1", "2"]);
    assert_eq!(names("root"), ["dev", "proc", "sys"]);
    let arguments = fs::read_to_string(format!("{process}/cmdline")).unwrap();
    assert_eq!(arguments.trim_end_matches('\0'), "shoal-edge");

    running.stop().unwrap();
    assert_eq!(wait(&running).outcome, Outcome::Exited { code: 7, oom_killed: false });
}

#[test]
fn a_proxy_is_confined_as_after_an_exec() {
    check_proxy(None, 0);
}

#[test]
fn a_proxy_runs_in_a_remapped_user_namespace() {
    let ids = || "0 300000 65536".parse().unwrap();
    check_proxy(Some(UserMap { users: ids(), groups: ids() }), 300_000);
}
