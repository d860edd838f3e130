//! Certificate records, the ACME account and the internal CA in the state.

use super::{
    Event, Map, ObjectId, State,
    apply::{deleted, put},
    records::certificates::{AcmeAccount, CertificateId, HostCertificate, InternalCa},
};
use proto::model::HostPattern;
use std::sync::Arc;

/// The state's section for the certificates of sites. It is apart from the cluster object, whose changes wake every session.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Certificates {
    records: Map<CertificateId, Arc<HostCertificate>>,
    account: Option<Arc<AcmeAccount>>,
    internal_ca: Option<Arc<InternalCa>>,
}

impl Certificates {
    pub(super) fn of(
        records: Vec<Arc<HostCertificate>>,
        account: Option<Arc<AcmeAccount>>,
        internal_ca: Option<Arc<InternalCa>>,
    ) -> Self {
        let records = records.into_iter().map(|record| (CertificateId::of(&record.host), record)).collect();
        Self { records, account, internal_ca }
    }

    /// Returns only some of the records, without the account and the CA.
    pub(super) fn part(&self, keeps: impl Fn(CertificateId) -> bool) -> Self {
        let kept = self.records.iter().filter(|(id, _)| keeps(**id));
        Self { records: kept.map(|(id, record)| (*id, record.clone())).collect(), ..Self::default() }
    }
}

impl State {
    /// Returns the certificate record of a host.
    pub fn certificate(&self, host: &HostPattern) -> Option<&Arc<HostCertificate>> {
        self.certificate_by_id(CertificateId::of(host))
    }

    /// Returns a certificate record.
    pub fn certificate_by_id(&self, id: CertificateId) -> Option<&Arc<HostCertificate>> {
        self.certificates.records.get(&id)
    }

    /// Returns all certificate records, by ID.
    pub fn certificates(&self) -> impl Iterator<Item = &Arc<HostCertificate>> {
        self.certificates.records.values()
    }

    /// Returns the records that differ from an earlier state's, each before and after.
    pub fn certificates_since<'a>(
        &'a self,
        before: &'a State,
    ) -> impl Iterator<Item = (Option<&'a Arc<HostCertificate>>, Option<&'a Arc<HostCertificate>>)> {
        self.certificates.records.since(&before.certificates.records)
    }

    /// Returns the account that was last registered, which may belong to an earlier directory.
    pub fn acme_account(&self) -> Option<&Arc<AcmeAccount>> {
        self.certificates.account.as_ref()
    }

    /// Returns the internal CA, which is created on first use.
    pub fn internal_ca(&self) -> Option<&Arc<InternalCa>> {
        self.certificates.internal_ca.as_ref()
    }

    pub(super) fn put_certificate(&mut self, record: &HostCertificate) -> Event {
        let id = CertificateId::of(&record.host);
        let record = HostCertificate { version: self.version, ..record.clone() };
        self.certificates.records.insert_mut(id, Arc::new(record));
        self.touch_sites();
        put(ObjectId::Certificate(id))
    }

    pub(super) fn delete_certificate(&mut self, host: &HostPattern) -> Option<Event> {
        let id = CertificateId::of(host);
        if !self.certificates.records.remove_mut(&id) {
            return None;
        }
        self.touch_sites();
        Some(deleted(ObjectId::Certificate(id)))
    }

    pub(super) fn put_acme_account(&mut self, account: &AcmeAccount) {
        self.certificates.account = Some(Arc::new(account.clone()));
        self.touch_sites();
    }

    pub(super) fn create_internal_ca(&mut self, ca: &InternalCa) {
        if self.certificates.internal_ca.is_none() {
            self.certificates.internal_ca = Some(Arc::new(ca.clone()));
            self.touch_sites();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        certificates::testing::{account, host, internal_ca, issued_record},
        state::Change,
        testing::TestHarness,
    };

    #[test]
    fn the_first_internal_ca_stays() {
        let mut harness = TestHarness::new();
        for cert_pem in ["first", "second"] {
            let ca = InternalCa { cert_pem: cert_pem.into(), ..internal_ca() };
            harness.change(Change::CreateInternalCa(Box::new(ca)));
        }
        assert_eq!(harness.state.internal_ca().unwrap().cert_pem, "first");
    }

    #[test]
    fn keys_are_neither_printed_nor_in_a_part_of_the_state() {
        let mut harness = TestHarness::new();
        harness.change(Change::CreateInternalCa(Box::new(internal_ca())));
        harness.change(Change::PutAcmeAccount(Box::new(account())));
        harness.change(Change::PutCertificate(Box::new(issued_record("shop.example", harness.now))));
        assert!(!format!("{:?}", harness.state).contains("private key"));
        let part = harness.state.part(|_| false);
        assert!(part.certificate(&host("shop.example")).is_none());
        assert!(part.acme_account().is_none() && part.internal_ca().is_none());
    }
}
