//! The release of a deployment: its state on the managers.

use super::Session;
use crate::{
    client::Client,
    commands::retry::{is_lost, until_over},
    error::CliError,
};
use futures::stream::{self, LocalBoxStream, StreamExt};
use proto::wire::{ListReleasesRequest, Release, release::State};
use std::time::Duration;
use tonic::{Code, Status};

const POLL_PERIOD: Duration = Duration::from_millis(100);

/// Marks an error as an unknown outcome if it leaves open what became of a change that was sent. `release` is its last known state.
pub fn mark_unknown(error: CliError, stack: &str, release: Option<&Release>) -> CliError {
    // A leader that times out, or cannot write its own log, may have replicated the change.
    let is_indeterminate =
        |status: &Status| is_lost(status) || matches!(status.code(), Code::DeadlineExceeded | Code::Internal);
    let is_unknown = match (&error, release.map(Release::state)) {
        (_, Some(State::Failed | State::Superseded)) => false,
        (CliError::Connect(_), _) | (CliError::Cluster(_), Some(State::Running)) => true,
        (CliError::Cluster(statuses), _) => statuses.iter().any(is_indeterminate),
        _ => false,
    };
    if is_unknown {
        CliError::OutcomeUnknown { stack: stack.to_owned(), cause: Box::new(error) }
    } else {
        error
    }
}

/// Lists the releases of a stack, the oldest first.
pub async fn list(client: &Client, stack: &str) -> Result<Vec<Release>, Status> {
    let request = ListReleasesRequest { stack: stack.to_owned(), with_specs: false };
    Ok(client.control().list_releases(request).await?.into_inner().releases)
}

/// Fetches a release, and reconnects if the manager or the leader is lost.
pub async fn get(
    session: &Session,
    client: &mut Client,
    stack: &str,
    number: u64,
) -> Result<Release, CliError> {
    let releases = until_over(session, client, async |client| list(client, stack).await.map(Some)).await?;
    releases.into_iter().find(|release| release.number == number).ok_or_else(|| {
        CliError::cluster(Status::not_found(format!(
            "release {number} of stack {stack} no longer exists: see 'shoal stack history {stack}'"
        )))
    })
}

/// Polls a release until it has ended. Each state comes with the connection that returned it.
pub fn updates<'a>(
    session: &'a Session,
    client: Client,
    stack: &'a str,
    release: Option<Release>,
) -> LocalBoxStream<'a, Result<(Client, Release), CliError>> {
    let updates = stream::unfold((client, release), move |(mut client, last)| async move {
        let number = last.filter(|release| release.state() == State::Running)?.number;
        tokio::time::sleep(POLL_PERIOD).await;
        let current = get(session, &mut client, stack, number).await;
        let next = (client.clone(), current.as_ref().ok().cloned());
        Some((current.map(|release| (client, release)), next))
    });
    updates.fuse().boxed_local()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rejection_or_a_failed_release_is_a_known_failure() {
        for (code, state, expected) in [
            (Code::InvalidArgument, None, false),
            (Code::Internal, None, true),
            (Code::DeadlineExceeded, None, true),
            (Code::Unavailable, None, true),
            (Code::Unauthenticated, Some(State::Running), true),
            (Code::Unavailable, Some(State::Failed), false),
        ] {
            let release = state.map(|state| Release { state: state.into(), ..Default::default() });
            let error = mark_unknown(CliError::cluster(Status::new(code, "")), "shop", release.as_ref());
            assert_eq!(matches!(error, CliError::OutcomeUnknown { .. }), expected, "{code:?} {state:?}");
        }
    }
}
