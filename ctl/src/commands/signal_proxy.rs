//! Forwards signals and terminal size changes to a process in a container, alongside its stdin.

use super::{
    container_stream::{ContainerRoute, say},
    streams::size,
};
use proto::wire::{ContainerInput, SignalRequest, container_input::Kind, container_request::Action};
use std::{fs, future::pending, io, time::Duration};
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until},
};

/// The signals that can be handed on.
const SIGNALS: [(&str, SignalKind); 6] = [
    ("INT", SignalKind::interrupt()),
    ("TERM", SignalKind::terminate()),
    ("HUP", SignalKind::hangup()),
    ("QUIT", SignalKind::quit()),
    ("USR1", SignalKind::user_defined1()),
    ("USR2", SignalKind::user_defined2()),
];

/// How long a program that is not the main process may take to end after `TERM` or `HUP`, as a container does by default.
const GRACE: Duration = Duration::from_secs(10);
/// So many interrupts within that time leave it at once.
const INTERRUPTS_MAX: usize = 3;

/// Tells a program what happens to this one.
pub(super) struct SignalProxy {
    /// The way to its container, if it is the main process. In the conversation a signal waits behind all the input that
    /// the program has not read.
    way: Option<ContainerRoute>,
    inputs: mpsc::Sender<ContainerInput>,
    resized: Option<Signal>,
    signals: mpsc::Receiver<&'static str>,
}

impl SignalProxy {
    /// Listens from now on. Signals that are not handed on do to this process what they always do.
    pub fn begin(
        way: Option<ContainerRoute>,
        inputs: mpsc::Sender<ContainerInput>,
        has_terminal: bool,
        hands_on_signals: bool,
    ) -> io::Result<Self> {
        let resized = has_terminal.then(|| signal(SignalKind::window_change())).transpose()?;
        let (names, signals) = mpsc::channel(1);
        for (name, kind) in SIGNALS.into_iter().filter(|(_, kind)| hands_on_signals && !is_under_nohup(*kind))
        {
            let (mut signal, names) = (signal(kind)?, names.clone());
            tokio::spawn(
                async move { while signal.recv().await.is_some() && names.send(name).await.is_ok() {} },
            );
        }
        Ok(Self { way, inputs, resized, signals })
    }

    /// Hands on signals and sizes, from the program's start on. Returns when one that is not the main process is given up on.
    pub async fn run(mut self, task: oneshot::Receiver<String>) {
        let task = tokio::select! {
            biased;
            task = task => task,
            // There is nobody yet who could have it.
            Some(_) = self.signals.recv(), if self.way.is_none() => return,
        };
        let Ok(task) = task else { return pending().await };
        let mut patience = Patience::default();
        loop {
            let action = tokio::select! {
                Some(name) = self.signals.recv() => Action::Signal(SignalRequest { signal: name.to_owned() }),
                () = change(&mut self.resized) => match size() {
                    Some(size) => Action::Resize(size),
                    None => continue,
                },
                () = sleep_until(patience.ends.unwrap_or_else(Instant::now)), if patience.ends.is_some() => return,
            };
            match (&self.way, action) {
                // Fails if the container has ended or can't be reached, which the conversation tells as well.
                (Some(way), action) => drop(way.act(&task, action).await),
                (None, Action::Resize(size)) => self.say(Kind::Resize(size)),
                (None, Action::Signal(SignalRequest { signal })) => {
                    patience.note(&signal, Instant::now());
                    self.say(Kind::Signal(signal));
                }
                (None, _) => {}
            }
        }
    }

    /// Says something in the conversation, without waiting until what was said before is read.
    fn say(&self, kind: Kind) {
        let inputs = self.inputs.clone();
        tokio::spawn(async move { say(&inputs, kind).await });
    }
}

/// How long a program is waited for that was asked to end.
#[derive(Debug, Default)]
struct Patience {
    /// When the recent ones came.
    interrupts: Vec<Instant>,
    ends: Option<Instant>,
}

impl Patience {
    fn note(&mut self, signal: &str, now: Instant) {
        match signal {
            "TERM" | "HUP" => self.ends = self.ends.or(Some(now + GRACE)),
            "INT" => {
                self.interrupts.retain(|at| now < *at + GRACE);
                self.interrupts.push(now);
                if self.interrupts.len() >= INTERRUPTS_MAX {
                    self.ends = Some(now);
                }
            }
            _ => {}
        }
    }
}

/// Whether it is `HUP`, and this process was begun with that ignored (`SigIgn` in proc_pid_status(5), whose lowest bit it is).
fn is_under_nohup(kind: SignalKind) -> bool {
    let ignored = || {
        let status = fs::read_to_string("/proc/self/status").ok()?;
        u64::from_str_radix(status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?.trim(), 16).ok()
    };
    kind == SignalKind::hangup() && ignored().is_some_and(|signals| signals & 1 == 1)
}

/// Waits for a signal, forever if there is none to wait for.
async fn change(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => {
            signal.recv().await;
        }
        None => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_left_after_its_grace_or_after_interrupts_in_quick_succession() {
        let begin = Instant::now();
        let ends = |signals: &[(&str, u64)]| {
            let mut patience = Patience::default();
            signals.iter().for_each(|(name, at)| patience.note(name, begin + Duration::from_secs(*at)));
            patience.ends.map(|end| (end - begin).as_secs())
        };
        assert_eq!(ends(&[("INT", 0), ("INT", 1), ("USR1", 2), ("INT", 60)]), None);
        assert_eq!(ends(&[("INT", 0), ("INT", 1), ("INT", 2)]), Some(2));
        assert_eq!(ends(&[("INT", 0), ("INT", 1), ("TERM", 2), ("HUP", 5)]), Some(12));
    }
}
