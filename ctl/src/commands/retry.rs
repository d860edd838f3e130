//! What is tried again: changes made on a version that is not the newest any more, looks at what takes a while, and calls whose
//! managers were lost.

use super::Session;
use crate::{client::Client, error::CliError};
use std::time::{Duration, Instant};
use tonic::{Code, Status};

/// How often a change is tried. Others that change the same object win at most as often as they are
/// many, and loops write their progress beside a spec a few times a second.
const TRIES: usize = 10;
/// The first and the longest delay between two polls.
const POLL_DELAY_MIN: Duration = Duration::from_millis(10);
const POLL_DELAY_MAX: Duration = Duration::from_millis(300);
/// The number of polls after the managers were lost, which take about a minute.
const LOOKS_IN_VAIN_MAX: usize = 200;

/// Reads, edits and sends, until the version that was read is the one that is changed.
pub async fn while_stale<T>(change: impl AsyncFn() -> Result<T, CliError>) -> Result<T, CliError> {
    for _ in 1..TRIES {
        match change().await {
            Err(CliError::Cluster(refusals))
                if refusals.iter().all(|status| status.code() == Code::Aborted) => {}
            outcome => return outcome,
        }
    }
    change().await
}

/// Polls until `look` returns a result, and reconnects if the managers are lost. Polling adds at most a quarter to the wait.
pub async fn until_over<T>(
    session: &Session,
    client: &mut Client,
    mut look: impl AsyncFnMut(&Client) -> Result<Option<T>, Status>,
) -> Result<T, CliError> {
    let (mut in_vain, started) = (0, Instant::now());
    loop {
        match look(client).await {
            Ok(Some(end)) => return Ok(end),
            Ok(None) => in_vain = 0,
            Err(status) if is_lost(&status) && in_vain < LOOKS_IN_VAIN_MAX => {
                in_vain += 1;
                // The daemon may be on its way up again: the next look tells.
                if let Ok(again) = session.client().await {
                    *client = again;
                }
            }
            Err(status) => return Err(CliError::cluster(status)),
        }
        tokio::time::sleep((started.elapsed() / 4).clamp(POLL_DELAY_MIN, POLL_DELAY_MAX)).await;
    }
}

/// Whether the managers were lost, or the connection to them, so that a call that reads may go on with others.
pub fn is_lost(status: &Status) -> bool {
    // What a server answers has no source: something between here and there broke.
    std::error::Error::source(status).is_some()
        || matches!(status.code(), Code::Unavailable | Code::Unknown | Code::Cancelled)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    async fn tried(refuse: impl Fn(usize) -> Option<Status>) -> (usize, Result<(), CliError>) {
        let tries = Cell::new(0);
        let outcome = while_stale(async || {
            tries.set(tries.get() + 1);
            refuse(tries.get()).map_or(Ok(()), |status| Err(CliError::cluster(status)))
        })
        .await;
        (tries.get(), outcome)
    }

    #[tokio::test]
    async fn a_stale_version_is_read_again_and_other_refusals_stand() {
        let (tries, outcome) = tried(|nth| (nth < 3).then(|| Status::aborted("stale"))).await;
        assert!(tries == 3 && outcome.is_ok());
        let (tries, outcome) = tried(|_| Some(Status::not_found("gone"))).await;
        assert!(tries == 1 && outcome.is_err());
        let (tries, outcome) = tried(|_| Some(Status::aborted("stale"))).await;
        assert!(tries == TRIES && outcome.is_err());
    }
}
