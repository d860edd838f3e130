//! Attached clients, which receive a container's output live, in addition to its log.

use super::{os, supervise::wait};
use crate::{descriptors, logs::Stream};
use nix::{
    fcntl::{FcntlArg, OFlag, fcntl},
    poll::{PollFd, PollFlags, PollTimeout, poll},
};
use std::{
    fs::File,
    io::{self, Write},
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::UnixStream,
    },
    time::{Duration, Instant},
};

/// The most that is kept for all together who read slowly and are not waited for, whatever their number: the system never ends
/// a shim for its memory. It is more than is left in a container's pipes when it ends.
pub(super) const BACKLOG_MAX: usize = 4 << 20;

/// All of them.
#[derive(Default)]
pub(super) struct AttachClients(Vec<Listener>);

struct Listener {
    /// For standard output and standard error.
    pipes: [Pipe; 2],
    /// Whether the container waits until this one has read.
    is_awaited: bool,
}

struct Pipe {
    file: File,
    /// What did not fit into it yet.
    backlog: Vec<u8>,
}

impl AttachClients {
    /// Takes in those who are there from the start on: their pipes come by standard input, which leads nowhere afterwards.
    pub fn at_start() -> io::Result<Self> {
        let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        let (mut audience, mut given) = (Self::default(), Vec::new());
        while descriptors::receive(&socket, &mut [0], &mut given)? > 0 {
            audience.add(std::mem::take(&mut given), true)?;
        }
        os::close_stdin()?;
        Ok(audience)
    }

    /// Takes in one more, if two pipes came.
    pub fn add(&mut self, pipes: Vec<OwnedFd>, is_awaited: bool) -> io::Result<()> {
        // Who has gone while nothing was written is noticed by nobody else.
        self.0.retain(|listener| !listener.has_gone());
        let Ok(pipes) = <[OwnedFd; 2]>::try_from(pipes) else { return Ok(()) };
        for pipe in &pipes {
            fcntl(pipe, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        }
        let pipes = pipes.map(|pipe| Pipe { file: pipe.into(), backlog: Vec::new() });
        self.0.push(Listener { pipes, is_awaited });
        Ok(())
    }

    /// Tells all of them what the container wrote.
    pub fn hear(&mut self, stream: Stream, text: &[u8]) {
        self.0.retain_mut(|listener| listener.pipes[place(stream)].write(text).is_ok());
        while self.0.iter().map(Listener::burden).sum::<usize>() > BACKLOG_MAX {
            let furthest_behind = self.0.iter().enumerate().max_by_key(|(_, listener)| listener.burden());
            let Some((nth, _)) = furthest_behind else { return };
            self.0.swap_remove(nth);
        }
    }

    /// Whether somebody has yet to read more than this of a stream, for whom the container waits.
    pub fn is_behind(&self, stream: Stream, backlog: usize) -> bool {
        let mut awaited = self.0.iter().filter(|listener| listener.is_awaited);
        awaited.any(|listener| listener.pipes[place(stream)].backlog.len() > backlog)
    }

    /// Hands on what did not fit before.
    pub fn catch_up(&mut self) {
        self.0.retain_mut(|listener| listener.pipes.iter_mut().all(|pipe| pipe.write(&[]).is_ok()));
    }

    /// The pipes that something is kept for, until there is room in them.
    pub fn waiting(&self) -> impl Iterator<Item = PollFd<'_>> {
        let behind =
            self.0.iter().flat_map(|listener| &listener.pipes).filter(|pipe| !pipe.backlog.is_empty());
        behind.map(|pipe| PollFd::new(pipe.file.as_fd(), PollFlags::POLLOUT))
    }

    /// Returns the descriptors that wake `poll` when a client closes its pipes.
    pub fn hangups(&self) -> impl Iterator<Item = PollFd<'_>> {
        self.0.iter().map(|listener| PollFd::new(listener.pipes[0].file.as_fd(), PollFlags::empty()))
    }

    /// Whether all clients have closed their pipes.
    pub fn have_all_gone(&self) -> bool {
        self.0.iter().all(Listener::has_gone)
    }

    /// Lets those go who have heard everything: nothing more is written.
    pub fn dismiss(&mut self) {
        self.0.retain(|listener| listener.pipes.iter().any(|pipe| !pipe.backlog.is_empty()));
    }

    /// Waits until the last one has read everything, or is gone. Who was never waited for has only so long.
    pub fn see_off(mut self, patience: Duration) {
        let deadline = Instant::now() + patience;
        self.dismiss();
        while !self.0.is_empty() {
            let has_limit = self.0.iter().any(|listener| !listener.is_awaited);
            wait(self.waiting(), has_limit.then_some(deadline));
            self.catch_up();
            self.dismiss();
            if Instant::now() >= deadline {
                self.0.retain(|listener| listener.is_awaited);
            }
        }
    }
}

impl Listener {
    /// How much is kept for it without the container waiting.
    fn burden(&self) -> usize {
        if self.is_awaited { 0 } else { self.pipes.iter().map(|pipe| pipe.backlog.len()).sum() }
    }

    fn has_gone(&self) -> bool {
        // Nothing is asked for: that nobody has the other end is told all the same. Who hears one stream only is still there.
        let mut pipes = self.pipes.each_ref().map(|pipe| PollFd::new(pipe.file.as_fd(), PollFlags::empty()));
        poll(&mut pipes, PollTimeout::ZERO).is_ok_and(|found| found == 2)
    }
}

/// Which of the two pipes a stream has.
fn place(stream: Stream) -> usize {
    match stream {
        Stream::Stdout => 0,
        Stream::Stderr => 1,
    }
}

impl Pipe {
    /// Writes what is kept and then this, and keeps what does not fit. An error means that nobody reads any more.
    fn write(&mut self, text: &[u8]) -> io::Result<()> {
        if !self.backlog.is_empty() {
            let written = write_some(&mut self.file, &self.backlog)?;
            self.backlog.drain(..written);
            if self.backlog.len() < self.backlog.capacity() / 4 {
                self.backlog.shrink_to_fit();
            }
        }
        let written = if self.backlog.is_empty() { write_some(&mut self.file, text)? } else { 0 };
        self.backlog.extend_from_slice(&text[written..]);
        Ok(())
    }
}

/// Writes as much as there is room for.
fn write_some(file: &mut File, text: &[u8]) -> io::Result<usize> {
    let mut written = 0;
    while written < text.len() {
        match file.write(&text[written..]) {
            Ok(length) => written += length,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(written)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{PipeReader, Read};

    fn audience(is_awaited: bool) -> (AttachClients, PipeReader) {
        let (mut audience, (reader, stdout), (_, stderr)) =
            (AttachClients::default(), io::pipe().unwrap(), io::pipe().unwrap());
        audience.add(vec![stdout.into(), stderr.into()], is_awaited).unwrap();
        (audience, reader)
    }

    #[test]
    fn who_reads_slowly_is_waited_for_and_hears_everything_in_order() {
        let (mut audience, mut reader) = audience(true);
        let text: Vec<u8> = (0..300_000_u32).map(|number| (number % 251) as u8).collect();
        audience.hear(Stream::Stdout, &text[..200_000]);
        assert!(audience.is_behind(Stream::Stdout, 0) && !audience.is_behind(Stream::Stderr, 0));
        audience.hear(Stream::Stdout, &text[200_000..]);
        let heard = std::thread::spawn(move || {
            let mut heard = Vec::new();
            reader.read_to_end(&mut heard).map(|_| heard)
        });
        audience.see_off(Duration::ZERO);
        assert!(heard.join().unwrap().unwrap() == text);
    }

    #[test]
    fn who_is_not_waited_for_is_let_go_when_too_much_is_left() {
        let (mut audience, _reader) = audience(false);
        let piece = vec![0; BACKLOG_MAX / 2];
        audience.hear(Stream::Stdout, &piece);
        assert!(!audience.is_behind(Stream::Stdout, 0) && audience.0.len() == 1);
        audience.hear(Stream::Stdout, &piece);
        audience.hear(Stream::Stdout, &piece);
        assert!(audience.0.is_empty());
    }

    #[test]
    fn of_several_who_read_slowly_the_one_furthest_behind_is_let_go() {
        let mut audience = AttachClients::default();
        let piece = vec![0; BACKLOG_MAX / 2];
        let mut readers = Vec::new();
        for _ in 0..2 {
            let pipes = [io::pipe().unwrap(), io::pipe().unwrap()].map(|(reader, writer)| {
                readers.push(reader);
                OwnedFd::from(writer)
            });
            audience.add(pipes.into(), false).unwrap();
            audience.hear(Stream::Stdout, &piece);
        }
        assert_eq!(audience.0.len(), 1);
        assert!(audience.0[0].burden() < piece.len(), "who came first is gone");
    }

    #[test]
    fn who_is_not_waited_for_does_not_keep_the_shim() {
        let (mut audience, _reader) = audience(false);
        audience.hear(Stream::Stdout, &vec![0; BACKLOG_MAX / 2]);
        audience.see_off(Duration::ZERO);
    }

    #[test]
    fn who_has_gone_holds_nobody_up() {
        let (mut audience, reader) = audience(true);
        audience.hear(Stream::Stdout, &vec![0; BACKLOG_MAX]);
        drop(reader);
        audience.catch_up();
        assert!(!audience.is_behind(Stream::Stdout, 0));
        audience.see_off(Duration::ZERO);
    }
}
