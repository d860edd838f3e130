//! What an open database does while nobody asks it. As root: nobody else may look at another thread's timers.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use manager_store::disk::SledDisk;
use std::{fs, time::Duration};

/// How late each thread of this process may be woken.
fn slacks() -> Vec<Duration> {
    let threads = fs::read_dir("/proc/self/task").unwrap().map(|thread| thread.unwrap().file_name());
    let told = threads.map(|id| fs::read_to_string(format!("/proc/{}/timerslack_ns", id.display())).unwrap());
    told.map(|slack| Duration::from_nanos(slack.trim().parse().unwrap())).collect()
}

#[test]
fn the_threads_of_sled_sleep_on_and_those_that_were_there_wake_in_time_as_before() {
    let dir = tempfile::tempdir().unwrap();
    let before = slacks();
    let _disk = SledDisk::open(dir.path()).unwrap();
    let (lazy, others): (Vec<_>, Vec<_>) = slacks().into_iter().partition(|slack| slack.as_secs() >= 60);
    assert!(!lazy.is_empty());
    assert_eq!(others, before);
}
