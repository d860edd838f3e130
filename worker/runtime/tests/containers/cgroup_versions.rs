//! Each version of cgroups alone, on a machine that has both: tests are run again where only one is mounted.
//!
//! Controllers that the machine uses with version 1 are missing in version 2, so limits can't be tried this way;
//! everything else can, the device filter above all. On a machine that has version 2 alone each test tries it.

use crate::{
    exec::{Sleeper, script},
    support::{DEADLINE, Node, Request},
};
use std::{env, fs, path::Path, process::Command};

const TESTS: [&str; 9] = [
    "cgroup_versions::exec_joins_the_main_process_in_a_nested_cgroup",
    "defaults::a_container_sees_and_may_do_what_is_written_down_and_nothing_else",
    "escapes::devices_that_come_with_an_image_stay_shut",
    "confinement::a_disk_can_not_be_read_through_a_node_of_its_own",
    "confinement::what_tells_about_the_host_is_hidden",
    "life::the_exit_code_is_the_main_processes",
    "life::what_the_main_process_leaves_running_is_ended",
    "recovery::a_container_without_its_shim_is_lost_and_cleaned_up",
    "start_errors::a_program_that_is_not_there_is_named",
];

/// What takes controllers.
const OF_LIMITS: [&str; 2] = [
    "confinement::swap_and_the_use_of_a_disk_are_limited_as_was_asked",
    "confinement::too_many_processes_are_refused",
];

#[test]
fn containers_run_with_version_2_cgroups() {
    if !Path::new("/sys/fs/cgroup/cgroup.controllers").exists() {
        again_after("mount -t cgroup2 none /sys/fs/cgroup", &TESTS);
    }
}

#[test]
fn containers_run_with_version_1_cgroups() {
    if Path::new("/sys/fs/cgroup/unified/cgroup.controllers").exists() {
        again_after("umount /sys/fs/cgroup/unified", &[&TESTS[..], &OF_LIMITS].concat());
    } else if Path::new("/sys/fs/cgroup/cgroup.controllers").exists() {
        test_skip::unsupported_host("the host has no cgroup v1");
    }
}

#[test]
fn exec_joins_the_main_process_in_a_nested_cgroup() {
    let sleeper = Sleeper::of(Node::new(), &Request::command(&["sleep", "1000000"]));
    let top = format!("/sys/fs/cgroup{}", sleeper.node.runtime.cgroup_path(sleeper.task));
    let top = Path::new(&top);
    let controllers = fs::read_to_string(top.join("cgroup.controllers")).unwrap_or_default();
    let Some(controller) = controllers.split_whitespace().next() else {
        return test_skip::unsupported_host("no cgroup v2 controller is available for nested cgroups");
    };
    let cgroup_of_exec = || sleeper.run(script("grep ^0:: /proc/self/cgroup")).1;
    // The same steps as systemd and the entrypoint of docker:dind.
    fs::create_dir(top.join("init")).unwrap();
    fs::write(top.join("init/cgroup.procs"), fs::read(top.join("cgroup.procs")).unwrap()).unwrap();
    assert_eq!(cgroup_of_exec(), "0::/\n");
    fs::write(top.join("cgroup.subtree_control"), format!("+{controller}")).unwrap();
    assert_eq!(cgroup_of_exec(), "0::/init\n");
    let probe = sleeper.node.runtime.probe(sleeper.task, vec!["true".into()], DEADLINE);
    assert_eq!(sleeper.within(probe).unwrap().code, Some(0));
}

/// Runs tests with mounts of their own, which a command has changed.
fn again_after(change: &str, tests: &[&str]) {
    let script = format!("{change} && exec \"$0\" --exact \"$@\"");
    let mut command = Command::new("unshare");
    command
        .args(["--mount", "--propagation", "private", "sh", "-c", &script])
        .arg(env::current_exe().unwrap());
    let output = command.args(tests).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    assert!(text.contains(&format!("{} passed", tests.len())), "{text}");
}
