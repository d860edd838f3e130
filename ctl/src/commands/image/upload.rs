//! Streams an archive to the daemon, for `load` and `import`.

use super::{Session, source::Pieces};
use crate::{
    error::CliError,
    output::{screen, sizes},
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// The maximum number of messages that wait to be sent.
const QUEUE_LENGTH: usize = 2;
/// Bytes between two progress updates.
const DRAW_EVERY_BYTES: u64 = 4 << 20;

/// Wraps each chunk in a `message`, passes the stream to `rpc`, and returns its response.
pub(super) async fn upload<M, T, F>(
    session: &Session,
    mut chunks: Pieces,
    quiet: bool,
    message: impl Fn(Vec<u8>) -> M,
    rpc: impl FnOnce(ReceiverStream<M>) -> F,
) -> Result<T, CliError>
where
    F: Future<Output = Result<T, CliError>>,
{
    let mut meter =
        Meter { session, draws: !quiet && session.printer.drawing_size().is_some(), sent: 0, drawn: 0 };
    let (sender, requests) = mpsc::channel(QUEUE_LENGTH);
    // After a read error the sender stays open until the RPC is canceled. Closing it would pass a truncated archive
    // as complete.
    let mut sender = Some(sender);
    let feed = async {
        while let (Some(chunk), Some(open)) = (chunks.recv().await, &sender) {
            let data = chunk?;
            meter.add(data.len() as u64);
            if open.send(message(data)).await.is_err() {
                break; // the RPC has ended, and its response has the reason
            }
        }
        sender = None;
        Ok::<(), CliError>(())
    };
    let ((), response) = tokio::try_join!(feed, rpc(ReceiverStream::new(requests)))?;
    Ok(response)
}

/// Shows on a terminal how much was sent.
struct Meter<'a> {
    session: &'a Session,
    draws: bool,
    sent: u64,
    drawn: u64,
}

impl Meter<'_> {
    fn add(&mut self, bytes: u64) {
        self.sent += bytes;
        if self.draws && self.sent - self.drawn >= DRAW_EVERY_BYTES {
            let line = format!("loading: {}", sizes::decimal(self.sent));
            self.session.printer.aside(screen::redraw(usize::from(self.drawn > 0), &[line]));
            self.drawn = self.sent;
        }
    }
}
