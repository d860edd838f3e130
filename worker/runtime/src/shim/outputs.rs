//! Carries what a container writes, to pipes or to its terminal, into its log and to those who hear it.

use super::{
    attach_clients::{AttachClients, BACKLOG_MAX},
    supervise::{readable, wait},
};
use crate::logs::{Stream, splitter::Splitter, writer::LogWriter};
use nix::{
    fcntl::{FcntlArg, OFlag, fcntl},
    poll::PollFd,
    unistd::isatty,
};
use proto::model::log::LogConfig;
use std::{
    fs::File,
    io::{self, Read},
    os::fd::{AsFd, OwnedFd},
    path::Path,
};

/// How much is read from a pipe before the other one has its turn: what a pipe holds.
const CHUNK: usize = 64 << 10;

/// What a container writes to, as the shim reads it.
pub(super) type Output = (Stream, File);

/// Keeps what comes from these sources in the log files of a folder until all of them have ended, by the way that a
/// container's output takes.
pub fn keep(sources: Vec<(Stream, File)>, folder: &Path, limits: LogConfig) -> io::Result<()> {
    let writer = LogWriter::create(folder.into(), limits, None)?;
    let mut outputs = Outputs::new(sources, Some(writer), AttachClients::default())?;
    while !outputs.have_ended() {
        wait(outputs.waiting(), None);
        outputs.pump();
    }
    let (_, lost) = outputs.finish();
    lost.map_or(Ok(()), |lost| Err(io::Error::other(lost)))
}

/// All outputs of a container.
pub(super) struct Outputs {
    sources: Vec<Source>,
    /// None if nothing is kept.
    writer: Option<LogWriter>,
    audience: AttachClients,
    /// How much may be kept for who hears it before no more is read.
    backlog_max: usize,
    chunk: Box<[u8]>,
}

struct Source {
    file: File,
    stream: Stream,
    splitter: Splitter,
}

impl Outputs {
    pub fn new(outputs: Vec<Output>, writer: Option<LogWriter>, audience: AttachClients) -> io::Result<Self> {
        let mut sources = Vec::new();
        for (stream, file) in outputs {
            fcntl(&file, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
            sources.push(Source { file, stream, splitter: Splitter::default() });
        }
        Ok(Self { sources, writer, audience, backlog_max: 0, chunk: vec![0; CHUNK].into() })
    }

    /// What to wait for.
    pub fn waiting(&self) -> impl Iterator<Item = PollFd<'_>> {
        let read = self.sources.iter().filter(|source| !self.is_held_up(source.stream));
        read.map(|source| readable(source.file.as_fd())).chain(self.audience.waiting())
    }

    /// Returns the attached clients.
    pub fn clients(&self) -> &AttachClients {
        &self.audience
    }

    /// The container's terminal, if it has one and still uses it.
    pub fn terminal(&self) -> io::Result<Option<OwnedFd>> {
        let terminal = self.sources.iter().find(|source| isatty(&source.file).unwrap_or(false));
        terminal.map(|source| source.file.as_fd().try_clone_to_owned()).transpose()
    }

    /// Has somebody hear what is written from now on.
    pub fn attach(&mut self, pipes: Vec<OwnedFd>, is_awaited: bool) -> io::Result<()> {
        self.audience.add(pipes, is_awaited)
    }

    /// Reads on whoever hears it slowly: only what is in the pipes is still to come.
    pub fn hurry(&mut self) {
        self.backlog_max = BACKLOG_MAX;
    }

    fn is_held_up(&self, stream: Stream) -> bool {
        self.audience.is_behind(stream, self.backlog_max)
    }

    /// Whether all that will ever come has been written.
    pub fn have_ended(&self) -> bool {
        self.sources.is_empty()
    }

    /// Writes what has come, at most one chunk of each stream.
    pub fn pump(&mut self) {
        let Self { sources, writer, audience, backlog_max, chunk } = self;
        audience.catch_up();
        let mut write = |stream, text: &[u8]| writer.iter_mut().for_each(|writer| writer.write(stream, text));
        sources.retain_mut(|source| {
            let stream = source.stream;
            if audience.is_behind(stream, *backlog_max) {
                return true;
            }
            match source.file.read(chunk) {
                Err(error)
                    if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) =>
                {
                    true
                }
                // An error is as final as the end; a terminal that nobody has open any more gives nothing else.
                Ok(0) | Err(_) => {
                    source.splitter.finish(|text| write(stream, text));
                    false
                }
                Ok(length) => {
                    audience.hear(stream, &chunk[..length]);
                    source.splitter.feed(&chunk[..length], |text| write(stream, text));
                    true
                }
            }
        });
        if let Some(writer) = writer {
            writer.flush();
        }
    }

    /// Writes what is left of unfinished lines, and says whether output was lost, and who has not heard all of it yet.
    pub fn finish(mut self) -> (AttachClients, Option<String>) {
        self.audience.dismiss();
        let Some(mut writer) = self.writer else { return (self.audience, None) };
        for source in &mut self.sources {
            source.splitter.finish(|text| writer.write(source.stream, text));
        }
        writer.flush();
        let failure = writer
            .failure()
            .map(|error| format!("cannot write some of the container's output to its log: {error}"));
        (self.audience, failure)
    }
}
