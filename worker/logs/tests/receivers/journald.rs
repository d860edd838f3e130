//! What systemd's journal has of containers' lines. Without the package `systemd` there is nothing to try.

use crate::support::{Container, Server, until};
use nix::{
    mount::{MsFlags, mount},
    sched::{CloneFlags, unshare},
};
use proto::model::log::LogDriver;
use serde_json::Value;
use std::{fs, path::Path, process::Command};
use worker_logs::Senders;

const PROGRAM: &str = "/lib/systemd/systemd-journald";
const CONFIGS: &str = "/run/systemd/journald.conf.d";
/// It leaves the kernel's own messages to the machine's journal.
const CONFIG: &str = "[Journal]\nStorage=volatile\nAudit=\nReadKMsg=no\n";
/// More than a datagram holds.
const LONG: usize = 300_000;

/// Gives the calling thread, and what it starts, a `/run` of its own: the journal's address is the same everywhere.
fn have_own_run() {
    let nothing = None::<&str>;
    unshare(CloneFlags::CLONE_NEWNS).expect("tests of the journal are for root");
    mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_PRIVATE, nothing).unwrap();
    mount(Some("tmpfs"), "/run", Some("tmpfs"), MsFlags::empty(), nothing).unwrap();
    for folder in [CONFIGS, "/run/systemd/journal"] {
        fs::create_dir_all(folder).unwrap();
    }
    fs::write(Path::new(CONFIGS).join("test.conf"), CONFIG).unwrap();
}

/// The priority and the text of each line with a tag, looked for as people do, by the container's name.
fn journal(tag: &str) -> Vec<String> {
    let fields = "--output-fields=PRIORITY,MESSAGE,CONTAINER_TAG";
    let output = Command::new("journalctl")
        .args(["--directory=/run/log/journal", "--quiet", "--all", "--output=json", fields])
        .arg("CONTAINER_NAME=web.1")
        .output()
        .unwrap();
    let lines = output.stdout.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    let entries = lines.map(|line| serde_json::from_slice::<Value>(line).unwrap());
    let tagged = entries.filter(|entry| entry["CONTAINER_TAG"] == tag);
    tagged.map(|entry| format!("{} {}", entry["PRIORITY"], entry["MESSAGE"])).collect()
}

#[tokio::test]
async fn the_journal_has_every_line_however_much_comes_with_it() {
    if !Path::new(PROGRAM).exists() {
        return test_skip::missing_tool(PROGRAM);
    }
    have_own_run();
    let _server = Server(Command::new(PROGRAM).spawn().unwrap());
    for tag in ["short", &"x".repeat(LONG)] {
        let mut container = Container::start(LogDriver::Journald, &[("tag", tag)]);
        let senders = Senders::default();
        container.send_by(&senders);
        container.say("one\n\ntwo = 2\n");
        until("the last line is there", || journal(tag).iter().any(|line| line.contains("two"))).await;
        assert_eq!(journal(tag), [r#""6" "one""#, r#""6" """#, r#""6" "two = 2""#]);
    }
}
