//! Updates of a host's certificate record.

use super::{FailureCause, FailureKind, Source};
use crate::state::{
    Change, Expect, ObjectId, State, Transaction,
    records::certificates::{CertificateId, Failure, HostCertificate, Imported, Issued, Issuer, Leaf},
};
use proto::model::{ChallengeKind, HostPattern, Timestamp};

impl HostCertificate {
    /// Returns an empty record.
    pub fn new(host: HostPattern) -> Self {
        Self {
            host,
            version: 0,
            issued: None,
            imported: None,
            order: None,
            failure: None,
            next_challenge: ChallengeKind::Http,
            renewal_requested: false,
            expired: false,
            txt_record: None,
        }
    }

    /// Returns a copy of a host's record, or an empty one.
    pub fn of(state: &State, host: &HostPattern) -> Self {
        state.certificate(host).map_or_else(|| Self::new(host.clone()), |record| Self::clone(record))
    }

    /// Returns the transaction that stores the record, unless the stored one has changed since it was copied.
    pub fn put(self) -> Transaction {
        Transaction {
            expect: vec![self.expectation()],
            changes: vec![Change::PutCertificate(Box::new(self))],
        }
    }

    /// Returns the transaction that deletes the record, unless it has changed.
    pub fn delete(self) -> Transaction {
        Transaction { expect: vec![self.expectation()], changes: vec![Change::DeleteCertificate(self.host)] }
    }

    fn expectation(&self) -> Expect {
        Expect { object: ObjectId::Certificate(CertificateId::of(&self.host)), version: self.version }
    }

    /// Returns whether both have the same certificate and the same order, so that work based on one applies to the other.
    pub fn has_same_progress(&self, other: &Self) -> bool {
        self.issued.as_ref().map(|issued| &issued.leaf) == other.issued.as_ref().map(|issued| &issued.leaf)
            && self.order == other.order
    }

    /// Returns the certificate if it comes from this CA.
    pub fn issued_by(&self, issuer: &Issuer) -> Option<&Issued> {
        self.issued.as_ref().filter(|issued| issued.issuer == *issuer)
    }

    /// Returns the leaf that is served for a source, with its CA unless it comes from a secret. Without a source, returns the kept one.
    pub(crate) fn served_leaf(&self, source: Option<&Source>) -> Option<(Option<&Issuer>, &Leaf)> {
        let issued = self.issued.as_ref().map(|issued| (Some(&issued.issuer), &issued.leaf));
        let imported = self.imported.as_ref().and_then(|it| it.leaf.as_ref().ok()).map(|leaf| (None, leaf));
        match source {
            Some(Source::Secret(_)) => imported,
            Some(Source::Issuer(issuer)) if self.issued_by(issuer).is_none() => imported.or(issued),
            Some(Source::Issuer(_) | Source::Wildcard(_)) | None => issued,
        }
    }

    /// Replaces the certificate, and ends the order and the backoff.
    pub fn issue(&mut self, issued: Issued) {
        self.issued = Some(issued);
        (self.imported, self.order, self.failure) = (None, None, None);
        (self.renewal_requested, self.expired) = (false, false);
    }

    /// Records the result of parsing the host's secrets.
    pub fn import(&mut self, imported: Imported) {
        (self.imported, self.expired) = (Some(imported), false);
    }

    /// Records a failed attempt, which leaves the served certificate alone. `settings` is as in [`Failure::settings`].
    pub fn fail(&mut self, cause: &FailureCause, settings: Option<u64>, now: Timestamp) {
        self.failure = Some(Failure::after(self.failure.as_ref(), cause, settings, now));
        let tried = self.order.as_ref().and_then(|order| order.challenge.as_ref()).map(|it| it.kind);
        if cause.kind == FailureKind::Validation {
            self.next_challenge = match tried.unwrap_or(self.next_challenge) {
                ChallengeKind::Http => ChallengeKind::TlsAlpn,
                ChallengeKind::TlsAlpn => ChallengeKind::Http,
            };
        }
        if cause.ends_order {
            self.order = None;
        }
    }
}
