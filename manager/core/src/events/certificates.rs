//! Events of certificates. The steps of an order are not events.

use super::{Action, Attributes, ClusterEvent, Kind, named};
use crate::{
    certificates,
    state::{
        State,
        records::certificates::{HostCertificate, Issuer, Leaf},
    },
};
use proto::model::Timestamp;
use std::sync::Arc;

/// Returns the events between two versions of a record. `state` has the second.
pub(super) fn changes(
    old: Option<&Arc<HostCertificate>>,
    new: Option<&Arc<HostCertificate>>,
    state: &State,
) -> Vec<ClusterEvent> {
    let Some(host) = new.or(old).map(|record| &record.host) else { return Vec::new() };
    let version = new.map_or(state.version(), |record| record.version);
    let empty = HostCertificate::new(host.clone());
    let [old, new] = [old, new].map(|record| record.map_or(&empty, |record| &**record));
    let changes = [issued(old, new), imported(old, new), failed(old, new), expired(old, new, state)];
    let event = |(action, attributes): (Action, Attributes)| {
        let mut event = named(version, Kind::Certificate, action, host, host);
        event.attributes.extend(attributes);
        event
    };
    changes.into_iter().flatten().map(event).collect()
}

fn issued(old: &HostCertificate, new: &HostCertificate) -> Option<(Action, Attributes)> {
    let (action, issued) = match (&old.issued, &new.issued) {
        (None, None) => return None,
        (Some(old), Some(new)) if old.leaf == new.leaf => return None,
        (Some(old), Some(new)) if old.issuer == new.issuer => (Action::Renew, new),
        (_, Some(new)) => (Action::Issue, new),
        (Some(old), None) => (Action::Remove, old),
    };
    Some((action, describe(source_name(Some(&issued.issuer)), &issued.leaf)))
}

fn imported(old: &HostCertificate, new: &HostCertificate) -> Option<(Action, Attributes)> {
    let before = old.imported.as_ref().map(|imported| &imported.leaf);
    let after =
        new.imported.as_ref().map(|imported| &imported.leaf).filter(|&after| before != Some(after))?;
    Some(match (before, after) {
        (Some(Ok(_)), Ok(leaf)) => (Action::Renew, describe(source_name(None), leaf)),
        (_, Ok(leaf)) => (Action::Issue, describe(source_name(None), leaf)),
        (_, Err(error)) => {
            (Action::Fail, attributes([("source", source_name(None)), ("error", error.as_str())]))
        }
    })
}

fn failed(old: &HostCertificate, new: &HostCertificate) -> Option<(Action, Attributes)> {
    let failure = new.failure.as_ref().filter(|_| old.failure != new.failure)?;
    let source = if failure.settings.is_some() { "acme" } else { "internal" };
    let (count, retry) = (failure.count.to_string(), seconds(failure.retry_at));
    let pairs = [
        ("source", source),
        ("error", failure.error.as_str()),
        ("failures", count.as_str()),
        ("retry", retry.as_str()),
    ];
    Some((Action::Fail, attributes(pairs)))
}

fn expired(old: &HostCertificate, new: &HostCertificate, state: &State) -> Option<(Action, Attributes)> {
    if old.expired || !new.expired {
        return None;
    }
    let (issuer, leaf) = new.served_leaf(certificates::source(state, &new.host).as_ref())?;
    Some((Action::Expire, describe(source_name(issuer), leaf)))
}

fn source_name(issuer: Option<&Issuer>) -> &'static str {
    match issuer {
        Some(Issuer::Acme(_)) => "acme",
        Some(Issuer::Internal) => "internal",
        None => "secret",
    }
}

fn describe(source: &str, leaf: &Leaf) -> Attributes {
    let expires = seconds(leaf.not_after);
    attributes([("source", source), ("serial", leaf.serial.as_str()), ("expires", expires.as_str())])
}

fn attributes<const N: usize>(pairs: [(&str, &str); N]) -> Attributes {
    pairs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Formats a time as Docker's events do, in Unix seconds.
fn seconds(time: Timestamp) -> String {
    (time.0 / 1000).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        certificates::{
            FailureCause, FailureKind,
            testing::{acme, host, issued, leaf, order},
        },
        events::between,
        state::records::certificates::Imported,
        testing::TestHarness,
    };

    fn events_of(harness: &mut TestHarness, edit: impl FnOnce(&mut HostCertificate)) -> Vec<String> {
        let old = harness.state.clone();
        let mut record = HostCertificate::of(&old, &host("shop.example"));
        edit(&mut record);
        let changed = harness.state.apply(&record.put()).unwrap().events;
        let events = between(&old, &harness.state, &changed);
        assert_eq!(events, between(&old, &harness.state, &[]));
        let line =
            |it: &ClusterEvent| format!("{} {} {} {}", it.kind, it.action, it.id, it.attributes()["source"]);
        events.iter().map(line).collect()
    }

    #[test]
    fn the_life_of_a_certificate_has_events_but_the_steps_of_its_order_have_none() {
        let mut harness = TestHarness::new();
        let now = harness.now;
        let mut expect = |edit: &dyn Fn(&mut HostCertificate), action: &str| {
            let expected = (!action.is_empty()).then(|| format!("certificate {action} shop.example acme"));
            assert_eq!(events_of(&mut harness, edit), Vec::from_iter(expected));
        };
        expect(&|record| record.order = Some(order()), "");
        let cause = FailureCause::new(FailureKind::Transient, "connection refused");
        expect(&|record| record.fail(&cause, Some(1), now), "fail");
        expect(&|record| record.issue(issued(acme(), leaf("01", now), now)), "issue");
        expect(&|record| record.issue(issued(acme(), leaf("02", now), now)), "renew");
        expect(&|record| record.expired = true, "expire");
        expect(&|record| record.renewal_requested = true, "");
        expect(&|record| record.issued = None, "remove");
    }

    #[test]
    fn a_new_certificate_in_a_secret_is_a_renewal() {
        let mut harness = TestHarness::new();
        let now = harness.now;
        for (serial, action) in [("01", "issue"), ("02", "renew")] {
            let imported = Imported { secrets: None, leaf: Ok(leaf(serial, now)) };
            let events = events_of(&mut harness, |record| record.import(imported));
            assert_eq!(events, [format!("certificate {action} shop.example secret")]);
        }
    }
}
