//! Programs of the node that are run for a container.

use crate::support::{Node, Request, wait};
use oci_spec::runtime::{Hook, HookBuilder, Hooks, HooksBuilder};
use std::fs;
use worker_runtime::{ContainerStart, StartError};

fn hook(script: &str) -> Vec<Hook> {
    let args = ["sh", "-c", script].map(str::to_owned).to_vec();
    vec![HookBuilder::default().path("/bin/busybox").args(args).build().unwrap()]
}

fn with(node: &Node, request: &Request, hooks: Hooks) -> ContainerStart {
    let mut start = node.describe(request);
    start.spec.set_hooks(Some(hooks));
    start
}

#[test]
fn hooks_run_in_their_turn_and_are_told_of_the_container() {
    let node = Node::new();
    let place = |name: &str| node.folder().join(name);
    let says = |word: &str| format!("echo {word} >>{}", place("order").display());
    let (request, told) = (Request::command(&["true"]), place("told"));
    // Busybox reads one link at a time.
    let containers = "readlink /proc/$(sed 's/.*\"pid\":\\([0-9]*\\).*/\\1/')/ns/net";
    let namespaces = format!("(readlink /proc/self/ns/net; {containers}) >{}", told.display());
    let hooks = HooksBuilder::default()
        .create_runtime(hook(&format!("{}; {namespaces}", says("runtime"))))
        .create_container(hook(&says("container")))
        .poststart(hook(&says("started")))
        .poststop(hook(&says("ended")));
    wait(&node.runtime.start(&with(&node, &request, hooks.build().unwrap())).unwrap());
    assert_eq!(fs::read_to_string(place("order")).unwrap(), "runtime\ncontainer\nstarted\nended\n");
    let told = fs::read_to_string(told).unwrap();
    let (own, containers) = told.trim().split_once('\n').unwrap();
    assert!(own.starts_with("net:") && containers.starts_with("net:") && own != containers, "{told}");
}

#[test]
fn a_container_whose_hook_fails_does_not_start_and_what_others_did_is_undone() {
    let node = Node::new();
    let (request, undone) = (Request::command(&["true"]), node.folder().join("undone"));
    let undo = hook(&format!("echo undone >>{}", undone.display()));
    for hooks in [
        HooksBuilder::default().create_runtime(hook("exit 3")),
        HooksBuilder::default().create_container(hook("exit 3")),
    ] {
        let hooks = hooks.poststop(undo.clone()).build().unwrap();
        let refused = node.runtime.start(&with(&node, &request, hooks));
        let Err(StartError::Refused { reason, .. }) = refused else { panic!("{refused:?}") };
        assert!(reason.contains("hook") && reason.contains("non-zero exit code: 3"), "{reason}");
        node.wait_until_only(&[], request.task);
    }
    assert_eq!(fs::read_to_string(undone).unwrap(), "undone\nundone\n");
}

#[test]
fn a_hook_that_hangs_is_ended_and_named() {
    let hook = HookBuilder::default().path("/bin/busybox").timeout(1);
    let hook = vec![hook.args(["busybox", "sleep", "1000"].map(str::to_owned)).build().unwrap()];
    for hooks in [
        HooksBuilder::default().create_runtime(hook.clone()),
        HooksBuilder::default().create_container(hook.clone()),
        HooksBuilder::default().start_container(hook.clone()),
        HooksBuilder::default().poststart(hook),
    ] {
        let (node, request) = (Node::new(), Request::command(&["true"]));
        let refused = node.runtime.start(&with(&node, &request, hooks.build().unwrap()));
        let Err(StartError::Refused { reason, .. }) = refused else { panic!("{refused:?}") };
        assert!(reason.contains("did not finish: `/bin/busybox` within 1 s"), "{reason}");
        node.wait_until_only(&[], request.task);
    }
}
