//! Decides the next step for each host from the state and the time.

use super::{AcmeSettings, Source, source, source::hosts};
use crate::state::{
    State, Transaction,
    records::certificates::{HostCertificate, Issuer, Secrets},
};
use proto::model::{HostPattern, Timestamp};
use std::{collections::BTreeSet, time::Duration};

/// The maximum number of concurrent jobs. It keeps a large deployment below the CAs' limits on requests per second.
pub const JOBS_MAX: usize = 4;
/// The maximum number of steps in one plan, which are committed together.
const STEPS_MAX: usize = 64;
/// The number of attempts to remove a TXT record, which take about a day. A stale value does no harm.
const CLEANUPS_MAX: u32 = 150;
/// The end of standby changes no site, so it does not wake the leader's loop.
const STANDBY_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The leader's work on certificates.
#[derive(Debug, Default, PartialEq)]
pub struct Plan {
    /// Work that needs no ACME server. Plan again once it is committed.
    pub steps: Vec<Step>,
    /// The jobs to start, the most urgent first.
    pub jobs: Vec<Job>,
    /// The time at which more becomes due.
    pub wake_at: Option<Timestamp>,
}

/// Work on one record that takes a single commit.
#[derive(Debug, PartialEq)]
pub enum Step {
    /// Commit this cleanup.
    Commit(Transaction),
    /// Parse these secrets, and record the result.
    Import(HostPattern, Option<Secrets>),
    /// Sign a certificate with the internal CA.
    Sign(HostPattern),
}

/// An exchange with the ACME server or a DNS provider.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Job {
    /// Continue the host's order, or start one.
    Order(HostPattern),
    /// Send the account's new contact address.
    UpdateContact,
    /// Request renewal information for the host's certificate.
    CheckRenewal(HostPattern),
    /// Remove the TXT record of the host's last order.
    CleanUp(HostPattern),
}

/// The order in which jobs get a free slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    /// By the number of failures, so that failing hosts cannot starve the others; then by expiry, hosts without a certificate first.
    Order(u32, Option<Timestamp>),
    Maintenance,
}

struct Planner<'a> {
    state: &'a State,
    now: Timestamp,
    settings: Option<AcmeSettings>,
    plan: Plan,
    due: Vec<(Priority, Job)>,
}

/// Plans the work that is due, given the jobs that are running. Without sites and records it does nothing and sets no timer.
pub fn plan(state: &State, now: Timestamp, running: &BTreeSet<Job>) -> Plan {
    let settings = AcmeSettings::of(state);
    let mut planner = Planner { state, now, settings, plan: Plan::default(), due: Vec::new() };
    let mut uses_acme = false;
    for host in hosts(state) {
        // A host that shares a wildcard's certificate needs none, like one without a site.
        let source = source(state, host).filter(|source| !matches!(source, Source::Wildcard(_)));
        uses_acme |= matches!(source, Some(Source::Issuer(Issuer::Acme(_))));
        let step = planner.plan_host(host, source.as_ref());
        planner.plan.steps.extend(step);
        if planner.plan.steps.len() == STEPS_MAX {
            break;
        }
    }
    if uses_acme {
        planner.plan_account();
    }
    // A drill shares production's ACME account, orders and rate limits.
    if state.backups().is_standby && !planner.due.is_empty() {
        planner.due.clear();
        planner.wake_at(now + STANDBY_POLL_INTERVAL);
    }
    let Planner { mut plan, mut due, .. } = planner;
    due.sort();
    let waiting = due.into_iter().map(|(_, job)| job).filter(|job| !running.contains(job));
    plan.jobs = waiting.take(JOBS_MAX.saturating_sub(running.len())).collect();
    plan
}

impl Job {
    /// Returns whether its host, if it has one, still needs a certificate from ACME.
    pub fn is_needed(&self, state: &State) -> bool {
        match self {
            Job::Order(host) | Job::CheckRenewal(host) => {
                matches!(source(state, host), Some(Source::Issuer(Issuer::Acme(_))))
            }
            Job::UpdateContact | Job::CleanUp(_) => true,
        }
    }
}

impl Planner<'_> {
    /// Returns the host's step, or queues its job, or sets its timers.
    fn plan_host(&mut self, host: &HostPattern, source: Option<&Source>) -> Option<Step> {
        let stored = HostCertificate::of(self.state, host);
        if let Some(Source::Secret(secrets)) = source
            && stored.imported.as_ref().is_none_or(|imported| imported.secrets != *secrets)
        {
            return Some(Step::Import(host.clone(), *secrets));
        }
        let record = self.cleaned(stored.clone(), source);
        if source.is_none() && record.issued.is_none() && record.txt_record.is_none() {
            return (record.version > 0).then(|| Step::Commit(record.delete()));
        }
        if record != stored {
            return Some(Step::Commit(record.put()));
        }
        let kept = record.issued.as_ref().map(|issued| issued.leaf.not_after);
        let served = record.served_leaf(source).map(|(_, leaf)| leaf.not_after);
        for expiry in kept.into_iter().chain(served) {
            self.wake_at(expiry);
        }
        // Before the next order, which may need the same value again.
        if let Some(txt) = record.txt_record.as_ref().filter(|_| record.order.is_none())
            && self.is_due(txt.failure.as_ref().map_or(self.now, |failure| failure.due(self.now)))
        {
            self.due.push((Priority::Order(0, None), Job::CleanUp(host.clone())));
            return None;
        }
        self.plan_issuance(&record, source?.issuer()?)
    }

    /// Removes what the host's source no longer needs, and notes an expiry.
    fn cleaned(&self, mut record: HostCertificate, source: Option<&Source>) -> HostCertificate {
        let issuer = source.and_then(Source::issuer);
        let (directory, settings) = match issuer {
            Some(Issuer::Acme(directory)) => (Some(directory), self.settings.as_ref().map(|it| it.digest)),
            Some(Issuer::Internal) | None => (None, None),
        };
        record.order.take_if(|order| Some(&order.directory) != directory);
        record.failure.take_if(|failure| issuer.is_none() || failure.settings != settings);
        let has_zone =
            |zone| self.state.cluster().is_some_and(|cluster| cluster.dns.zones.contains_key(zone));
        let is_removable = record.txt_record.as_ref().is_some_and(|txt| {
            has_zone(&txt.zone) && txt.failure.as_ref().is_none_or(|failure| failure.count < CLEANUPS_MAX)
        });
        record.txt_record.take_if(|_| !is_removable || self.settings.is_none());
        if issuer.is_none() {
            record.renewal_requested = false;
            record.issued.take_if(|issued| issued.leaf.not_after <= self.now);
        }
        let needs_imported = match source {
            Some(Source::Secret(_)) => true,
            Some(Source::Issuer(issuer)) => {
                let secrets = record.imported.as_ref().and_then(|imported| imported.secrets);
                record.issued_by(issuer).is_none()
                    && secrets.is_some_and(|it| it.contents(self.state).is_some())
            }
            Some(Source::Wildcard(_)) | None => false,
        };
        if !needs_imported {
            record.imported = None;
        }
        record.expired = record.served_leaf(source).is_some_and(|(_, leaf)| leaf.not_after <= self.now);
        record
    }

    fn plan_issuance(&mut self, record: &HostCertificate, issuer: &Issuer) -> Option<Step> {
        if *issuer != Issuer::Internal && self.settings.is_none() {
            return None;
        }
        let issued = record.issued_by(issuer);
        let is_under_way = record.renewal_requested || record.order.is_some();
        if let Some(issued) = issued.filter(|issued| !is_under_way && issued.renew_at > self.now) {
            self.wake_at(issued.renew_at);
            if issued.check_at.is_some_and(|at| self.is_due(at)) {
                self.due.push((Priority::Maintenance, Job::CheckRenewal(record.host.clone())));
            }
            return None;
        }
        let retry_at = record.failure.as_ref().map_or(self.now, |failure| failure.due(self.now));
        if !self.is_due(retry_at) {
            return None;
        }
        if *issuer == Issuer::Internal {
            return Some(Step::Sign(record.host.clone()));
        }
        let failures = record.failure.as_ref().map_or(0, |failure| failure.count);
        let priority = Priority::Order(failures, issued.map(|issued| issued.leaf.not_after));
        self.due.push((priority, Job::Order(record.host.clone())));
        None
    }

    fn plan_account(&mut self) {
        let Some(settings) = &self.settings else { return };
        let stale = settings.account(self.state).filter(|account| account.email != settings.spec.email);
        let Some(account) = stale else { return };
        let failure = account.failure.as_ref().filter(|failure| failure.settings == Some(settings.digest));
        let retry_at = failure.map_or(self.now, |failure| failure.due(self.now));
        if self.is_due(retry_at) {
            self.due.push((Priority::Maintenance, Job::UpdateContact));
        }
    }

    /// Returns whether a time has come, and otherwise sets a timer for it.
    fn is_due(&mut self, at: Timestamp) -> bool {
        self.wake_at(at);
        at <= self.now
    }

    fn wake_at(&mut self, at: Timestamp) {
        if at > self.now && self.plan.wake_at.is_none_or(|earliest| at < earliest) {
            self.plan.wake_at = Some(at);
        }
    }
}
