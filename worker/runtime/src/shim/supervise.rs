//! Watches over a running container: its output, its signals, its end.

use super::{
    Assignment,
    attach_clients::AttachClients,
    clients::{Clients, CommandResponse},
    create::Created,
    finish::{self, Leavings},
    oci_runtime::Commands,
    os,
    outputs::Outputs,
};
use crate::{
    attach::Stdin,
    exit_record::Outcome,
    logs::{spool::Spool, writer::LogWriter},
    protocol::{Command, Event},
};
use nix::{
    errno::Errno,
    poll::{PollFd, PollFlags, PollTimeout, poll},
    sys::{
        signal::{SigSet, Signal},
        signalfd::{SfdFlags, SignalFd},
    },
    unistd::Pid,
};
use proto::{
    error_chain::compact_chain,
    model::{self, log::LogDriver},
};
use std::{
    io, iter,
    os::{
        fd::{AsFd, BorrowedFd, OwnedFd},
        unix::net::UnixListener,
    },
    time::{Duration, Instant},
};

/// How long output is waited for after everything in the container has ended. Only a process elsewhere
/// that was given one of the pipes can make it last.
const DRAIN: Duration = Duration::from_secs(2);

/// Watches over a container until it has ended and is cleaned up.
pub(super) fn run(assignment: Assignment, created: Created, listener: UnixListener) -> Leavings {
    let mut clients = Clients::new(listener);
    let pid = created.pid;
    let (mut problems, mut oom_kills, mut audience) = (Vec::new(), 0, AttachClients::default());
    let outcome = match Watch::new(&assignment, created) {
        Ok(mut watch) => {
            let code = watch.until_ended(&assignment, &mut clients);
            // Before the cgroup goes, and the counter with it.
            oom_kills = assignment.cgroups.oom_kills(&assignment.cgroup);
            problems.extend(finish::end_processes(&assignment));
            let (behind, lost) = watch.drain();
            problems.extend(lost);
            audience = behind;
            Outcome::Exited { code, oom_killed: oom_kills > 0 && code != 0 }
        }
        Err(error) => {
            let reason = format!("cannot supervise process {pid}: {error}");
            problems.extend(finish::end_processes(&assignment));
            Outcome::NotStarted { reason, is_missing: false }
        }
    };
    problems.extend(finish::sweep(&assignment));
    let oom_kills = u32::try_from(oom_kills).unwrap_or(u32::MAX);
    Leavings { outcome, problems, oom_kills, clients, audience }
}

struct Watch {
    init: Pid,
    /// None if libcontainer runs it.
    runtime: Option<Commands>,
    stop_signal: model::Signal,
    signals: SignalFd,
    outputs: Outputs,
    /// What leads to the main process' standard input, if that is open and nobody has it alone.
    stdin: Option<OwnedFd>,
    stdin_kind: Stdin,
    /// What is to stay open while no daemon runs.
    held: Vec<OwnedFd>,
    /// Whether the container is still to be killed once no client is attached.
    needs_client: bool,
}

impl Watch {
    fn new(assignment: &Assignment, created: Created) -> io::Result<Self> {
        // Only now, so that the container did not inherit it. A child that ended before is found all
        // the same: the first round collects before it waits.
        let mut watched = SigSet::empty();
        for signal in [Signal::SIGCHLD, Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP] {
            watched.add(signal);
        }
        watched.thread_block()?;
        let signals = SignalFd::with_flags(&watched, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?;
        let config = &assignment.config;
        let (log, attributes) = (config.log.clone(), config.log_attributes.clone());
        // What is sent elsewhere the daemon takes from the files.
        let writer = match log.driver {
            LogDriver::None => None,
            _ => Some(LogWriter::create(assignment.container.logs(), log, attributes)?),
        };
        let writer = writer.map(|writer| writer.with_spool(Spool::open(&assignment.container)));
        let outputs = Outputs::new(created.outputs, writer, created.audience)?;
        Ok(Self {
            init: created.pid,
            runtime: Commands::of(&assignment.config, &assignment.container),
            stop_signal: assignment.config.stop_signal,
            signals,
            outputs,
            stdin: created.stdin,
            stdin_kind: assignment.config.stdin,
            held: Vec::new(),
            needs_client: assignment.config.is_build,
        })
    }

    /// Serves until the main process has ended, and says its exit code.
    fn until_ended(&mut self, assignment: &Assignment, clients: &mut Clients) -> i32 {
        let mut is_told_to_end = false;
        loop {
            if let Some(code) = collect(self.init) {
                // The system tells all processes at once, and the other one may have been faster.
                return exit_code(code, is_told_to_end || self.is_told_to_end());
            }
            if self.needs_client && self.outputs.clients().have_all_gone() {
                self.needs_client = false;
                // This fails only if it has exited, which the next round finds.
                let _ = self.send(model::Signal::KILL);
            }
            let hangups = self.outputs.clients().hangups().filter(|_| self.needs_client);
            let told = clients.waiting().chain([self.signals.as_fd()]).map(readable);
            wait(self.outputs.waiting().chain(told).chain(hangups), None);
            if self.is_told_to_end() {
                is_told_to_end = true;
                // A paused container could not shut down cleanly.
                let _ = assignment.cgroups.thaw(&assignment.cgroup);
                let _ = self.send(self.stop_signal);
            }
            self.outputs.pump();
            clients.serve(|command, given| self.answer(command, given));
        }
    }

    /// Whether the shim was sent `SIGTERM` since this was last asked, as when the machine is shut down.
    fn is_told_to_end(&self) -> bool {
        let signals = iter::from_fn(|| self.signals.read_signal().ok().flatten());
        // All of them are to be read.
        signals.filter(|signal| signal.ssi_signo == Signal::SIGTERM as u32).count() > 0
    }

    fn answer(&mut self, command: Command, given: Vec<OwnedFd>) -> CommandResponse {
        let sent = match command {
            Command::Status => return Event::Started { pid: self.init.as_raw().unsigned_abs() }.into(),
            Command::Signal { signal } => self.send(signal),
            Command::Stop => self.send(self.stop_signal),
            Command::Hold => {
                self.held = given;
                return Event::Holding { count: self.held.len() }.into();
            }
            Command::Held => return self.hand_out(),
            Command::Attach { stdin, is_awaited } => {
                return self.attach(given, stdin, is_awaited).unwrap_or_else(|error| {
                    Event::Refused { reason: format!("cannot attach to the container: {error}") }.into()
                });
            }
        };
        match sent {
            Ok(()) => Event::Signalled.into(),
            Err(errno) => {
                Event::Refused { reason: format!("cannot send the signal: {}", errno.desc()) }.into()
            }
        }
    }

    fn hand_out(&self) -> CommandResponse {
        match self.held.iter().map(OwnedFd::try_clone).collect::<io::Result<Vec<OwnedFd>>>() {
            Ok(descriptors) => {
                CommandResponse { event: Event::Holding { count: descriptors.len() }, descriptors }
            }
            Err(error) => {
                Event::Refused { reason: format!("cannot pass the held file descriptors: {error}") }.into()
            }
        }
    }

    fn attach(&mut self, pipes: Vec<OwnedFd>, stdin: bool, is_awaited: bool) -> io::Result<CommandResponse> {
        self.outputs.attach(pipes, is_awaited)?;
        let way = match self.outputs.terminal()? {
            Some(terminal) => Some(terminal),
            None if !stdin => None,
            // Not held here any more, so that it ends with the one who has it.
            None if self.stdin_kind == Stdin::Once => self.stdin.take(),
            None => self.stdin.as_ref().map(OwnedFd::try_clone).transpose()?,
        };
        Ok(CommandResponse { event: Event::Attached, descriptors: way.into_iter().collect() })
    }

    /// The process was not collected yet, so its number is still its own.
    fn send(&self, signal: model::Signal) -> Result<(), Errno> {
        // What the program in the container is on the node, such a runtime alone knows.
        if let Some(runtime) = &self.runtime {
            match runtime.kill(signal) {
                Ok(()) => return Ok(()),
                Err(error) => eprintln!("{}", compact_chain(&error)),
            }
        }
        os::send_signal(self.init, signal.number())
    }

    /// Takes in the rest of the output when nothing is left that could write.
    fn drain(mut self) -> (AttachClients, Option<String>) {
        let deadline = Instant::now() + DRAIN;
        self.outputs.hurry();
        while !self.outputs.have_ended() && Instant::now() < deadline {
            wait(self.outputs.waiting(), Some(deadline));
            self.outputs.pump();
        }
        self.outputs.finish()
    }
}

/// What a main process has ended with. One that ends well because the machine is shut down has not completed what it was to do,
/// and counts as ended by the signal.
fn exit_code(code: i32, is_told_to_end: bool) -> i32 {
    if code == 0 && is_told_to_end { 128 + Signal::SIGTERM as i32 } else { code }
}

/// Something that is waited for until it can be read.
pub(super) fn readable(source: BorrowedFd<'_>) -> PollFd<'_> {
    PollFd::new(source, PollFlags::POLLIN)
}

/// Waits until something happens to any of these. An interruption is as good as an event.
pub(super) fn wait<'a>(sources: impl Iterator<Item = PollFd<'a>>, deadline: Option<Instant>) {
    let mut sources: Vec<PollFd> = sources.collect();
    let timeout = match deadline {
        None => PollTimeout::NONE,
        Some(deadline) => {
            let left = deadline.saturating_duration_since(Instant::now());
            PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX)
        }
    };
    let _ = poll(&mut sources, timeout);
}

/// Collects every child that has ended, and says the exit code of `init` if it is among them.
pub(super) fn collect(init: Pid) -> Option<i32> {
    let mut code = None;
    while let Some((pid, ended_with)) = os::collect_child() {
        if pid == init {
            code = Some(ended_with);
        }
    }
    code
}
