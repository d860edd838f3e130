//! Stands in for the daemon's binary: it has the hidden command `shim`, with a proxy that only acknowledges commands.

use proto::{
    framing::{self, Decoder},
    model::TaskId,
    wire::{EdgeApplied, EdgeCommand, EdgeHello, EdgeReport, edge_command, edge_report},
};
use std::{
    env,
    error::Error,
    io::{Read, Write},
    os::unix::net::UnixStream,
    path::Path,
    process::ExitCode,
    thread,
    time::Duration,
};
use worker_core::edge::{CONTROL_SOCKET, SOCKET_DIRECTORY};

fn main() -> ExitCode {
    let mut args = env::args_os().skip(1);
    match args.next() {
        Some(command) if command == "shim" => worker_runtime::shim::main_with_edge(args, proxy),
        _ => ExitCode::from(2),
    }
}

/// Reconnects until it is killed.
fn proxy(task: TaskId) -> i32 {
    loop {
        if let Err(error) = acknowledge(task) {
            eprintln!("{error}");
        }
        thread::sleep(Duration::from_millis(20));
    }
}

fn acknowledge(task: TaskId) -> Result<(), Box<dyn Error>> {
    let socket = UnixStream::connect(Path::new(SOCKET_DIRECTORY).join(CONTROL_SOCKET))?;
    let report = |kind: edge_report::Kind| -> Result<(), Box<dyn Error>> {
        Ok((&socket).write_all(&framing::encode(&EdgeReport { kind: Some(kind) })?)?)
    };
    report(edge_report::Kind::Hello(EdgeHello { task_id: task.to_string() }))?;
    let (mut decoder, mut applied, mut buffer) = (Decoder::default(), EdgeApplied::default(), [0; 4096]);
    loop {
        let length = (&socket).read(&mut buffer)?;
        if length == 0 {
            return Ok(());
        }
        decoder.extend(&buffer[..length]);
        while let Some(command) = decoder.decode::<EdgeCommand>()? {
            match command.kind {
                Some(edge_command::Kind::Update(update)) if !update.more => applied.version = update.version,
                Some(edge_command::Kind::Backends(backends)) => applied.sequence = backends.sequence,
                _ => {}
            }
            report(edge_report::Kind::Applied(applied))?;
        }
    }
}
