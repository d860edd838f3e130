//! Stands in for the daemon's binary: it has the hidden command `shim`, with a proxy that only describes its process.

use nix::sys::{
    prctl,
    signal::{SigSet, Signal},
};
use proto::model::TaskId;
use std::{env, fs, process::ExitCode, thread};

fn main() -> ExitCode {
    let mut args = env::args_os().skip(1);
    match args.next() {
        Some(command) if command == "shim" => worker_runtime::shim::main_with_edge(args, proxy),
        _ => ExitCode::from(2),
    }
}

/// Prints what cannot be seen from outside the process, and exits with 7 on SIGTERM.
fn proxy(task: TaskId) -> i32 {
    println!("task {task}");
    println!("dumpable {:?}", prctl::get_dumpable());
    println!("variables {}", env::vars_os().count());
    println!("writable {}", fs::write("/file", "").is_ok());
    println!("thread {}", thread::spawn(|| true).join().unwrap_or(false));
    println!("ready");
    if SigSet::from(Signal::SIGTERM).wait().is_ok() { 7 } else { 1 }
}
