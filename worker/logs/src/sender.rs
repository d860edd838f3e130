//! Follows one container's log and sends what comes.

use crate::{
    LoggedContainer,
    batch::{Batch, Then, is_final, next_batch},
    message::Message,
    outage::Outage,
    partial::SplitLines,
    sink::{SendError, Sink},
};
use proto::{
    backoff::Backoff,
    blocking,
    error_chain::full_chain,
    model::{
        Problems, TaskId,
        log::{LogConfig, LogSettings},
    },
};
use serde::{Deserialize, Serialize};
use std::{
    fs, io,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{sync::Notify, time::sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use worker_runtime::{
    ContainerDir,
    logs::{self, LogError, LogPlace, LogReader},
};

/// The first delay between two polls of a log. It doubles up to [`POLL_DELAY_MAX`] while the log is idle.
const POLL_DELAY_MIN: Duration = Duration::from_millis(50);
const POLL_DELAY_MAX: Duration = Duration::from_secs(1);

/// What was written down when the container was made: what is sent of it, and where to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Order {
    pub log: LogConfig,
    pub container: LoggedContainer,
}

/// How far a log has been forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
struct Checkpoint {
    #[serde(flatten)]
    place: LogPlace,
    #[serde(default)]
    split: SplitLines,
}

/// Says why a container's output can't be sent.
#[derive(Debug, thiserror::Error)]
pub enum SenderError {
    /// What was written down at its start.
    #[error("cannot {verb} `{path}`")]
    File {
        /// What was being done.
        verb: &'static str,
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// Its options.
    #[error("invalid log options")]
    Options(#[from] Problems),
    /// Its files.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// Sends one container's output.
pub(crate) struct Sender {
    pub task: TaskId,
    pub dir: ContainerDir,
    /// Where [`Order`] is, and how far the log was sent.
    pub folder: PathBuf,
    /// Ends it, with what has gone written down.
    pub stop: CancellationToken,
    /// Has it look at the log at once.
    pub look: Arc<Notify>,
    /// Counts the files of the log that were removed before they were sent.
    pub lost_files: Arc<AtomicU64>,
}

/// Stores a container's forwarding settings. The checkpoint of an earlier run stays, because the log is appended to.
pub(crate) fn write_order(folder: &Path, order: &Order) -> Result<(), SenderError> {
    let text = serde_json::to_vec(order).expect("it has no maps with keys other than text");
    replace(&order_file(folder), &text)
}

/// What is to be sent of a container; `None` if nothing is.
pub(crate) fn read_order(folder: &Path) -> Result<Option<Order>, SenderError> {
    let path = order_file(folder);
    let read = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.and_then(|text| serde_json::from_slice(&text).map_err(io::Error::from)),
    };
    read.map(Some).map_err(|source| SenderError::File { verb: "read", path, source })
}

fn order_file(folder: &Path) -> PathBuf {
    folder.join("log.json")
}

fn place_file(folder: &Path) -> PathBuf {
    folder.join("log-sent.json")
}

/// Writes a file anew, so that it is whole whenever the daemon is killed.
fn replace(path: &Path, text: &[u8]) -> Result<(), SenderError> {
    let write = || {
        let next = path.with_extension("next");
        // Variables and commands may be secrets.
        let mut file =
            fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&next)?;
        io::Write::write_all(&mut file, text)?;
        fs::rename(&next, path)
    };
    write().map_err(|source| SenderError::File { verb: "write", path: path.into(), source })
}

impl Sender {
    /// Sends until the container has ended and everything has gone.
    pub async fn run(self) {
        if let Err(error) = self.send().await {
            warn!(task = %self.task, error = full_chain(&error), "log forwarding stopped; output is still written to the log files");
        }
    }

    async fn send(&self) -> Result<(), SenderError> {
        let (folder, dir) = (self.folder.clone(), self.dir.clone());
        let Some((mut sink, mut reader, mut split)) = blocking(move || open(&folder, &dir)).await? else {
            return Ok(());
        };
        let mut outage = Outage::default();
        let mut poll_backoff = Backoff::new(POLL_DELAY_MIN, POLL_DELAY_MAX);
        let (mut unread, mut is_place_lost) = (Outage::default(), false);
        let mut missed = 0;
        loop {
            let task = self.task;
            let Batch { reader: read, split: after, mut entries, then } =
                blocking(move || next_batch(task, reader, split)).await;
            (reader, split) = (read, after);
            if reader.missed_files() > missed {
                let files = reader.missed_files() - missed;
                warn!(task = %self.task, files, "log files removed before forwarding; their lines are lost to the receiver");
                self.lost_files.fetch_add(files, Ordering::Relaxed);
                missed = reader.missed_files();
            }
            if !entries.is_empty() {
                poll_backoff.reset();
                self.deliver(&mut sink, &mut entries, &mut outage).await;
                // Of a batch that was cut short all is sent again: twice is better than never.
                if entries.is_empty() {
                    is_place_lost =
                        self.keep_place(Checkpoint { place: reader.place(), split }, is_place_lost).await;
                }
            }
            if !matches!(then, Then::Fail(_)) {
                unread.is_over();
            }
            match then {
                _ if self.stop.is_cancelled() => return Ok(()),
                Then::End => return Ok(()),
                Then::Read => {}
                Then::Wait => {
                    tokio::select! {
                        () = sleep(poll_backoff.next_delay()) => {}
                        () = self.look.notified() => {}
                        () = self.stop.cancelled() => return Ok(()),
                    }
                }
                Then::Fail(error) if is_final(&error) => return Err(error.into()),
                Then::Fail(error) => {
                    let pause = unread.failed();
                    if unread.is_new() {
                        warn!(task = %self.task, error = full_chain(&error), "cannot read container log for forwarding; retrying");
                    }
                    if self.stop.run_until_cancelled(sleep(pause)).await.is_none() {
                        return Ok(());
                    }
                }
            }
        }
    }

    /// Writes down how far the log was sent, and says whether that failed. Then all since the last time is sent again if the
    /// daemon ends, and nothing is lost.
    async fn keep_place(&self, place: Checkpoint, has_failed: bool) -> bool {
        let path = place_file(&self.folder);
        let written = blocking(move || write_place(&path, place)).await;
        if let Err(error) = &written
            && !has_failed
        {
            warn!(task = %self.task, error = full_chain(error), "cannot save log forwarding position");
        }
        written.is_err()
    }

    /// Sends entries, however long that takes; what has gone is taken out. Some are left only if it is told to stop.
    async fn deliver(&self, sink: &mut Sink, entries: &mut Vec<Message>, outage: &mut Outage) {
        while !entries.is_empty() {
            let sent = sink.send(entries).await;
            entries.drain(..sent.count);
            let address = sink.address();
            if sent.count > 0 && outage.is_over() {
                info!(task = %self.task, %address, "log forwarding resumed");
            }
            match sent.failure {
                None => {}
                Some(error @ SendError::TooLong(_)) => {
                    entries.remove(0);
                    warn!(task = %self.task, %address, error = full_chain(&error), "dropped log line that is too long for the receiver");
                }
                Some(error) => {
                    let pause = outage.failed();
                    if outage.is_new() {
                        warn!(task = %self.task, %address, error = full_chain(&error), "cannot forward container output; buffering in the log files");
                    }
                    if self.stop.run_until_cancelled(sleep(pause)).await.is_none() {
                        return;
                    }
                }
            }
        }
    }
}

fn open(folder: &Path, dir: &ContainerDir) -> Result<Option<(Sink, LogReader, SplitLines)>, SenderError> {
    let Some(Order { log, container }) = read_order(folder)? else { return Ok(None) };
    let Some(target) = LogSettings::read(log.driver, &log.options)?.target else { return Ok(None) };
    // Without it all is sent again from the beginning.
    let saved =
        fs::read(place_file(folder)).ok().and_then(|text| serde_json::from_slice::<Checkpoint>(&text).ok());
    let Checkpoint { place, mut split } = saved.unwrap_or_default();
    let reader = logs::read_on(dir, place)?;
    if reader.missed_files() > 0 {
        split.abandon();
    }
    Ok(Some((Sink::new(target, &container), reader, split)))
}

fn write_place(path: &Path, place: Checkpoint) -> Result<(), SenderError> {
    replace(path, &serde_json::to_vec(&place).expect("all its keys are strings"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_is_compatible_with_a_bare_position() {
        let place = LogPlace { file: 2, offset: 7 };
        let checkpoint: Checkpoint = serde_json::from_str(r#"{"file":2,"offset":7}"#).unwrap();
        assert_eq!(checkpoint, Checkpoint { place, split: SplitLines::default() });
        let written = serde_json::to_string(&checkpoint).unwrap();
        assert_eq!(serde_json::from_str::<LogPlace>(&written).unwrap(), place);
    }
}
