//! Performs the steps that need no ACME server: importing secrets, and signing with the internal CA.

use crate::{chain::check_certificate, internal_ca};
use manager_core::{
    certificates::{FailureCause, FailureKind, Step},
    state::{
        Change, State, Transaction,
        records::certificates::{HostCertificate, Imported, Secrets},
    },
};
use proto::{
    error_chain::Chain,
    model::{HostPattern, Timestamp},
};
use tracing::warn;

/// Returns the transactions that record the steps' results.
pub(crate) fn perform(state: &State, mut steps: Vec<Step>, now: Timestamp) -> Vec<Transaction> {
    // The first signing only creates the CA. The next plan uses the one that was committed.
    if state.internal_ca().is_none()
        && let Some(first) = steps.iter().position(|step| matches!(step, Step::Sign(_)))
    {
        steps.truncate(first + 1);
    }
    let perform = |step: Step| match step {
        Step::Commit(transaction) => transaction,
        Step::Import(host, secrets) => import(state, &host, secrets),
        Step::Sign(host) => sign(state, &host, now),
    };
    steps.into_iter().map(perform).collect()
}

fn import(state: &State, host: &HostPattern, secrets: Option<Secrets>) -> Transaction {
    let leaf = match secrets.and_then(|secrets| secrets.contents(state)) {
        Some((chain, key)) => check_certificate(host, chain, key, None).map_err(|error| error.to_string()),
        None => Err("a secret of the certificate is missing: create it, or change the route".to_owned()),
    };
    if let Err(error) = &leaf {
        warn!(%host, %error, "cannot serve the certificate from a secret");
    }
    let mut record = HostCertificate::of(state, host);
    record.import(Imported { secrets, leaf });
    record.put()
}

fn sign(state: &State, host: &HostPattern, now: Timestamp) -> Transaction {
    let mut record = HostCertificate::of(state, host);
    let signed = match state.internal_ca() {
        Some(ca) => internal_ca::sign(ca, host, now),
        None => {
            let cluster = state.cluster().expect("only a cluster has sites").id;
            match internal_ca::new_internal_ca(cluster, now) {
                Ok(ca) => return Transaction::of(vec![Change::CreateInternalCa(Box::new(ca))]),
                Err(error) => Err(error),
            }
        }
    };
    match signed {
        Ok(issued) => record.issue(issued),
        Err(error) => {
            let error = Chain(&error).to_string();
            warn!(%host, %error, "cannot issue an internal certificate; retrying");
            record.fail(&FailureCause::new(FailureKind::Transient, error), None, now);
        }
    }
    record.put()
}
