//! One exchange with the ACME server, and the commits of its progress.

use crate::{
    account, dns_challenge,
    leader::{CommitError, Leader, RETRY_PAUSE},
    order, renewal_info,
};
use futures::future::BoxFuture;
use manager_core::{
    certificates::{AcmeSettings, FailureCause, FailureKind, Job},
    state::{State, records::certificates::HostCertificate},
};
use std::sync::Arc;
use tokio::{sync::Mutex, time::sleep};
use tracing::{debug, warn};

/// The inputs of a job.
pub(crate) struct Context {
    pub leader: Arc<dyn Leader>,
    pub settings: AcmeSettings,
    /// Held while the stored account is replaced, so that concurrent jobs register only one.
    pub account_lock: Arc<Mutex<()>>,
}

/// The reason why a job ends early.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The attempt has failed.
    Failed(FailureCause),
    /// The attempt has failed because the server does not know the account.
    AccountGone(FailureCause),
    /// The progress cannot be committed. Nothing is recorded, and the next plan decides again.
    Uncommitted(CommitError),
}

/// A host's record, as its job has last read or written it.
pub(crate) struct Record {
    leader: Arc<dyn Leader>,
    pub current: HostCertificate,
}

/// Returns the future that performs a job. It starts from the record that the job was planned for: a later one may already have the
/// certificate, which must not be ordered again.
pub(crate) fn prepare(context: Context, job: &Job, state: &State) -> BoxFuture<'static, ()> {
    let leader = context.leader.clone();
    match job {
        Job::Order(host) => {
            let mut record = Record { leader, current: HostCertificate::of(state, host) };
            Box::pin(async move { finish(order::run(&context, &mut record).await).await })
        }
        Job::CheckRenewal(host) => {
            let mut record = Record { leader, current: HostCertificate::of(state, host) };
            Box::pin(async move { finish(renewal_info::run(&context, &mut record).await).await })
        }
        Job::CleanUp(host) => {
            let mut record = Record { leader, current: HostCertificate::of(state, host) };
            Box::pin(async move { finish(dns_challenge::clean_up(&context, &mut record).await).await })
        }
        Job::UpdateContact => Box::pin(async move { finish(account::update_contact(&context).await).await }),
    }
}

/// Pauses after a job that has committed no result, because it may be due again.
async fn finish(result: Result<(), CommitError>) {
    match result {
        Ok(()) => return,
        Err(CommitError::Stale) => debug!("a certificate job was superseded"),
        Err(CommitError::Failed(error)) => {
            warn!(%error, "cannot store the progress of a certificate job; retrying")
        }
    }
    sleep(RETRY_PAUSE).await;
}

impl Stop {
    pub(crate) fn failed(kind: FailureKind, error: impl Into<String>) -> Self {
        Stop::Failed(FailureCause::new(kind, error))
    }

    /// Returns whether the server has rejected the request itself, so that repeating it is pointless.
    pub(crate) fn is_rejection(&self) -> bool {
        matches!(self, Stop::Failed(cause) if cause.kind == FailureKind::Rejected)
    }

    /// Returns the failure to record, if there is one.
    pub(crate) fn into_cause(self) -> Result<FailureCause, CommitError> {
        match self {
            Stop::Failed(cause) | Stop::AccountGone(cause) => Ok(cause),
            Stop::Uncommitted(error) => Err(error),
        }
    }
}

impl From<CommitError> for Stop {
    fn from(error: CommitError) -> Self {
        Stop::Uncommitted(error)
    }
}

impl Record {
    /// Commits an edit of the newest record. Fails with [`CommitError::Stale`] if its certificate or order is no longer the job's.
    pub(crate) async fn update(
        &mut self,
        edit: impl Fn(&mut HostCertificate) + Send,
    ) -> Result<(), CommitError> {
        loop {
            let mut next = HostCertificate::of(&self.leader.state(), &self.current.host);
            if !next.has_same_progress(&self.current) {
                return Err(CommitError::Stale);
            }
            edit(&mut next);
            match self.leader.commit(vec![next.clone().put()]).await {
                Ok(version) => {
                    self.current = HostCertificate { version, ..next };
                    return Ok(());
                }
                Err(CommitError::Stale) => {}
                Err(error) => return Err(error),
            }
        }
    }
}
