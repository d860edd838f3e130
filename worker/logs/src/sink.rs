//! A receiver of lines: how they are written for it, and the way to it.

use crate::{
    LoggedContainer,
    fluentd::{Fluentd, acknowledges},
    gelf::{self, Gelf, TooLong},
    journald::Journal,
    message::Message,
    socket::{ConnectError, Socket},
    syslog::Syslog,
};
use base64::{Engine, prelude::BASE64_STANDARD as STANDARD};
use proto::model::log::{Compression, LogAddress, LogTarget, TlsFiles};
use std::io;

/// Where the journal listens.
const JOURNAL: &str = "/run/systemd/journal/socket";
/// About how much is made ready and sent at once over a stream, in bytes.
const PIECE_BYTES: usize = 64 << 10;

/// A receiver. It is reached when there is something to send, and again after a failure.
pub(crate) struct Sink {
    form: Form,
    address: LogAddress,
    tls: TlsFiles,
    socket: Option<Socket>,
    /// About how much each entry has beside its text, in bytes.
    common_bytes: usize,
}

enum Form {
    Syslog(Syslog),
    Journald(Journal),
    Gelf(Gelf, Compression),
    Fluentd { form: Fluentd, is_acknowledged: bool },
}

/// Says why lines were not sent.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// There is no way to the receiver.
    #[error("cannot connect to the log receiver")]
    Connect(#[source] ConnectError),
    /// It takes nothing.
    #[error("cannot send to the log receiver")]
    Send(#[source] io::Error),
    /// It never will take this one.
    #[error(transparent)]
    TooLong(#[from] TooLong),
    /// It has lost what it was sent.
    #[error("the log receiver did not acknowledge the messages")]
    Unconfirmed,
}

/// What came of sending.
pub(crate) struct Sent {
    /// How many of the entries, from the first one on, need not be sent again.
    pub count: usize,
    /// Why the others were not, if there are any.
    pub failure: Option<SendError>,
}

impl Sink {
    pub fn new(target: LogTarget, container: &LoggedContainer) -> Self {
        let (form, address, tls) = match target {
            LogTarget::Syslog { address, facility, format, tls } => {
                (Form::Syslog(Syslog::new(container, facility, format, &address)), address, tls)
            }
            LogTarget::Journald => {
                let address = LogAddress::Unixgram(JOURNAL.into());
                (Form::Journald(Journal::new(container)), address, TlsFiles::default())
            }
            LogTarget::Gelf { address, compression } => {
                (Form::Gelf(Gelf::new(container), compression), address, TlsFiles::default())
            }
            LogTarget::Fluentd { address, sub_second, acknowledged: is_acknowledged } => {
                let form = Fluentd::new(container, sub_second);
                (Form::Fluentd { form, is_acknowledged }, address, TlsFiles::default())
            }
        };
        let common_bytes = serde_json::to_vec(container).map_or(0, |text| text.len());
        Self { form, address, tls, socket: None, common_bytes }
    }

    /// Where it is.
    pub fn address(&self) -> &LogAddress {
        &self.address
    }

    /// Sends entries in their order, as far as that is possible now.
    pub async fn send(&mut self, entries: &[Message]) -> Sent {
        let mut count = 0;
        let failure = self.send_from(entries, &mut count).await.err();
        if failure.as_ref().is_some_and(|failure| !matches!(failure, SendError::TooLong(_))) {
            self.socket = None;
        }
        Sent { count, failure }
    }

    async fn send_from(&mut self, entries: &[Message], count: &mut usize) -> Result<(), SendError> {
        // What is written to a connection whose other side has gone is lost without a word.
        if self.socket.as_mut().is_none_or(Socket::has_ended) {
            let socket = Socket::connect(&self.address, &self.tls).await;
            self.socket = Some(socket.map_err(SendError::Connect)?);
        }
        let socket = self.socket.as_mut().expect("made above");
        if let Socket::Stream(_) = socket {
            while *count < entries.len() {
                let left = &entries[*count..];
                let piece = &left[..piece_length(left, self.common_bytes)];
                self.form.send_stream(socket, piece).await?;
                *count += piece.len();
            }
            return Ok(());
        }
        for entry in entries {
            for datagram in self.form.datagrams(entry)? {
                if let Err(error) = socket.send(&datagram).await {
                    // Of a port the kernel says at the next one that nobody has taken the last one.
                    let is_late = error.kind() == io::ErrorKind::ConnectionRefused;
                    if is_late && matches!(socket, Socket::Udp(_)) {
                        *count = count.saturating_sub(1);
                    }
                    return Err(SendError::Send(error));
                }
            }
            *count += 1;
        }
        if let Some(error) = socket.late_error() {
            *count = count.saturating_sub(1);
            return Err(SendError::Send(error));
        }
        Ok(())
    }
}

impl Form {
    /// All of a piece at once: a call for each line would cost more than all the rest.
    async fn send_stream(&self, socket: &mut Socket, entries: &[Message]) -> Result<(), SendError> {
        let message: Vec<u8> = match self {
            Self::Syslog(form) => entries.iter().flat_map(|it| form.message(&it.entry)).collect(),
            Self::Journald(form) => entries.iter().flat_map(|entry| form.message(entry)).collect(),
            Self::Gelf(form, _) => {
                let messages = entries.iter().filter_map(|it| form.message(&it.entry));
                messages.flat_map(|message| message.into_iter().chain([0])).collect()
            }
            Self::Fluentd { form, is_acknowledged: true } => {
                let name = STANDARD.encode(random::<16>());
                let message = form.message(entries, Some(&name));
                socket.send(&message).await.map_err(SendError::Send)?;
                let answer = socket.answer(|answer| acknowledges(answer, &name)).await;
                return if answer.map_err(SendError::Send)? { Ok(()) } else { Err(SendError::Unconfirmed) };
            }
            Self::Fluentd { form, .. } => form.message(entries, None),
        };
        socket.send(&message).await.map_err(SendError::Send)
    }

    fn datagrams(&self, message: &Message) -> Result<Vec<Vec<u8>>, SendError> {
        Ok(match self {
            Self::Syslog(form) => vec![form.message(&message.entry)],
            Self::Journald(form) => vec![form.message(message)],
            Self::Gelf(form, how) => match form.message(&message.entry) {
                Some(message) => {
                    let message = gelf::compress(message, *how).map_err(SendError::Send)?;
                    gelf::datagrams(message, random())?
                }
                None => Vec::new(),
            },
            Self::Fluentd { form, .. } => vec![form.message(std::slice::from_ref(message), None)],
        })
    }
}

/// How many entries are sent at once, at least one. Labels may be far longer than the lines that they are sent with.
fn piece_length(entries: &[Message], common_bytes: usize) -> usize {
    let mut bytes = 0;
    let fits = entries.iter().take_while(|message| {
        bytes += message.entry.text.len() + common_bytes;
        bytes <= PIECE_BYTES
    });
    fits.count().max(1)
}

/// Without randomness messages of one moment may be taken for each other; that is no reason to send none.
fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    let _ = getrandom::fill(&mut bytes);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::whole;
    use worker_runtime::logs::Stream;

    #[test]
    fn a_piece_is_small_however_much_each_line_has_beside_its_text() {
        let entries = vec![whole(Stream::Stdout, "line\n"); 4096];
        let lengths = [0, 1019, PIECE_BYTES].map(|common| piece_length(&entries, common));
        assert_eq!(lengths, [4096, 64, 1]);
    }
}
