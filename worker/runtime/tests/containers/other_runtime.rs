//! Containers that another program runs: the same tests, with runc in the place of libcontainer.

use crate::support::{Node, RUNTIME, Request, wait};
use std::{env, fs, os::unix::fs::PermissionsExt, path::PathBuf, process::Command};
use tempfile::TempDir;
use worker_runtime::{Outcome, StartError};

/// Where Debian's runc installs it.
const RUNC: &str = "/usr/sbin/runc";

/// Not among them: what is about libcontainer's own words, calls of many at once, which take runc long, and links that appear
/// while it mounts: runc before 1.2.8 follows them to the node's files, and before 1.1.14 makes empty folders there (CVE-2024-45310).
const TESTS: [&str; 34] = [
    "confinement::a_bind_mount_shows_the_hosts_files_and_may_be_read_only",
    "confinement::a_container_holds_dockers_default_capabilities",
    "confinement::a_disk_can_not_be_read_through_a_node_of_its_own",
    "confinement::a_program_starts_with_every_signal_as_usual",
    "confinement::a_read_only_root_can_not_be_written_but_its_mounts_can",
    "confinement::a_user_other_than_root_has_no_capabilities_and_owns_its_output",
    "confinement::calls_are_filtered",
    "confinement::limits_are_seen_from_inside_and_can_not_be_lifted",
    "confinement::only_its_own_environment_and_files_reach_the_program",
    "confinement::too_many_processes_are_refused",
    "confinement::using_more_memory_than_allowed_is_noticed",
    "confinement::what_tells_about_the_host_is_hidden",
    "default_devices::a_directory_cannot_replace_a_default_device",
    "escapes::a_program_that_is_run_beside_does_not_follow_a_containers_devices",
    "escapes::devices_that_come_with_an_image_stay_shut",
    "escapes::no_working_directory_leads_to_the_host_by_what_the_runtime_has_open",
    "generated_files::a_generated_file_replaces_a_symlink_in_the_image",
    "life::a_containers_variables_are_in_memory_only_and_gone_with_it",
    "life::a_killed_container_ends_with_137",
    "life::a_shim_that_is_asked_to_end_asks_its_container",
    "life::the_exit_code_is_the_main_processes",
    "life::the_stop_signal_reaches_the_program",
    "life::what_the_main_process_leaves_running_is_ended",
    "links::a_link_that_leads_a_volume_to_a_containers_devices_is_refused",
    "links::a_part_of_a_volume_does_not_lead_to_the_host",
    "links::an_image_with_links_for_system_folders_changes_nothing_on_the_host",
    "output::both_outputs_are_kept_apart_and_in_order",
    "recovery::a_container_without_its_shim_is_lost_and_cleaned_up",
    "recovery::a_new_daemon_finds_the_container_and_learns_its_exit_code",
    "recovery::an_interrupted_start_is_cleaned_up",
    "recovery::everything_of_a_node_can_be_ended_at_once",
    "stdio::other_users_cannot_read_a_terminal",
    "stdio::the_main_process_reopens_its_streams_as_any_user",
    "workdir::a_working_directory_is_created_in_the_mount_that_contains_it",
];

#[test]
fn containers_run_under_runc_as_under_libcontainer() {
    let mut command = Command::new(env::current_exe().unwrap());
    let output = command.env(RUNTIME, RUNC).arg("--exact").args(TESTS).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    assert!(text.contains(&format!("{} passed", TESTS.len())), "{text}");
}

/// A runtime of a few lines.
fn program(folder: &TempDir, script: &str) -> PathBuf {
    let path = folder.path().join("runtime");
    fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    path
}

#[test]
fn a_runtime_that_hangs_keeps_no_container_alive() {
    let folder = tempfile::tempdir().unwrap();
    let hangs = "case \" $* \" in *' kill '*|*' delete '*) exec sleep 1000;; esac";
    let node = Node::with_runtime(Some(program(&folder, &format!("{hangs}\nexec {RUNC} \"$@\""))));
    let running = node.start(&Request::command(&["sleep", "1000"])).unwrap();
    running.kill().unwrap();
    let record = wait(&running);
    assert!(matches!(record.outcome, Outcome::Exited { code: 137, .. }), "{record:?}");
    assert_eq!(record.problems, ["runtime `other` did not delete the container within 10 s"]);
}

#[test]
fn a_runtime_is_asked_to_forget_a_container_whatever_it_calls_its_notes() {
    let folder = tempfile::tempdir().unwrap();
    let asked = folder.path().join("asked");
    let script = format!("echo \"$*\" >>{}\ntouch \"$2/sandbox.state\"\nexit 1", asked.display());
    let node = Node::with_runtime(Some(program(&folder, &script)));
    let request = Request::command(&["true"]);
    node.refusal(&request);
    let asked = fs::read_to_string(asked).unwrap();
    assert!(asked.ends_with(&format!(" delete --force {}\n", request.task)), "{asked}");
}

#[test]
fn a_runtime_that_is_missing_or_fails_is_named_with_what_it_said() {
    let folder = tempfile::tempdir().unwrap();
    let failing = program(&folder, "echo one >&2\necho no kernel module >&2\nexit 1");
    for (program, says) in [
        (failing.clone(), "runtime `other` cannot create the container: one; no kernel module"),
        (folder.path().join("gone"), "cannot run runtime `other`"),
        ("/bin/false".into(), "it exited with exit status: 1"),
    ] {
        let node = Node::with_runtime(Some(program));
        let refused = node.refusal(&Request::command(&["true"]));
        assert!(refused.contains(says), "{refused}");
    }
    let mut node = Node::with_runtime(None);
    node.config.runtimes.insert("other".into(), failing);
    // What runs knows of none.
    let refused = node.start(&Request::command(&["true"])).unwrap_err();
    assert!(matches!(refused, StartError::Runtime { .. }), "{refused}");
}
