//! Changes of services without what the state has already: people change a little of a spec at a time, and a service holds its
//! last specs. Each update would otherwise write all of them to every manager's log again.

use super::{
    Change, Expect, ObjectId, State, Transaction,
    spec_diff::{ServiceDifference, SpecDiff, SpecDifference},
};
use proto::model::{
    PreviousSpec, RegistryLogin, Revision, RevisionMark, Rollout, Service, ServiceId, ServiceSpec,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A service as it is to be, told by what it is: only for a transaction that expects the version that it was made from.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ServiceUpdate {
    /// The service.
    pub service: ServiceId,
    spec: OneSpec,
    previous: Option<Before>,
    /// How many revisions go, the oldest first.
    forgotten: usize,
    /// Those that come behind the others.
    revisions: Vec<NewRevision>,
    others: Option<Box<ServiceDifference>>,
}

/// A spec that the service has already, or one that is made of its present one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum OneSpec {
    Present,
    Previous,
    OfRevision(usize),
    Changed(Box<SpecDifference>),
}

/// The spec to go back to.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Before {
    spec: OneSpec,
    task_version: u64,
    registry_login: Option<RegistryLogin>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct NewRevision {
    mark: RevisionMark,
    spec: OneSpec,
    task_version: u64,
    rollout: Option<Rollout>,
}

impl OneSpec {
    fn among(known: &Service, spec: &Arc<ServiceSpec>) -> Self {
        // What is the same is shared; to compare all that people wrote would take longer than it gains.
        let is_it = |known: &Arc<ServiceSpec>| Arc::ptr_eq(known, spec);
        if is_it(&known.spec) {
            return OneSpec::Present;
        }
        if known.previous.as_ref().is_some_and(|previous| is_it(&previous.spec)) {
            return OneSpec::Previous;
        }
        match known.revisions.iter().position(|revision| is_it(&revision.spec)) {
            Some(place) => OneSpec::OfRevision(place),
            None => SpecDifference::between(&known.spec, spec).map_or(OneSpec::Present, OneSpec::Changed),
        }
    }

    fn of(&self, known: &Service) -> Option<Arc<ServiceSpec>> {
        Some(match self {
            OneSpec::Present => known.spec.clone(),
            OneSpec::Previous => known.previous.as_ref()?.spec.clone(),
            OneSpec::OfRevision(place) => known.revisions.get(*place)?.spec.clone(),
            OneSpec::Changed(difference) => Arc::new(difference.onto(&known.spec)),
        })
    }
}

impl ServiceUpdate {
    /// What makes `service` of `known`.
    fn between(known: &Service, service: &Service) -> Self {
        let spec = |spec| OneSpec::among(known, spec);
        let previous = service.previous.as_ref().map(|before| Before {
            spec: spec(&before.spec),
            task_version: before.task_version,
            registry_login: before.registry_login.clone(),
        });
        let all = known.revisions.len();
        let stay = |forgotten: &usize| {
            let left = &known.revisions[*forgotten..];
            service.revisions.len() >= left.len()
                && left.iter().zip(&service.revisions).all(|(one, other)| is_same(one, other))
        };
        let forgotten = (0..all).find(stay).unwrap_or(all);
        let new = service.revisions[all - forgotten..].iter().map(|revision| NewRevision {
            mark: revision.mark,
            spec: spec(&revision.spec),
            task_version: revision.task_version,
            rollout: revision.rollout.clone(),
        });
        Self {
            service: known.id,
            spec: spec(&service.spec),
            previous,
            forgotten,
            revisions: new.collect(),
            others: ServiceDifference::between(known, service),
        }
    }

    /// The service as it is to be; `None` if `known` is not the one that this was made from.
    pub(super) fn onto(&self, known: &Service) -> Option<Service> {
        let previous = match &self.previous {
            Some(Before { spec, task_version, registry_login }) => Some(PreviousSpec {
                spec: spec.of(known)?,
                task_version: *task_version,
                registry_login: registry_login.clone(),
            }),
            None => None,
        };
        let mut revisions = known.revisions.get(self.forgotten..)?.to_vec();
        for NewRevision { mark, spec, task_version, rollout } in &self.revisions {
            let (spec, rollout) = (spec.of(known)?, rollout.clone());
            revisions.push(Revision { mark: *mark, spec, task_version: *task_version, rollout });
        }
        let others = self.others.as_ref().map_or_else(|| known.clone(), |others| others.onto(known));
        Some(Service { spec: self.spec.of(known)?, previous, revisions, ..others })
    }
}

/// Whether two revisions are one: their specs are not compared but by their place.
fn is_same(one: &Revision, other: &Revision) -> bool {
    // All fields are named, so that a new one is not forgotten here.
    let Revision { mark, spec, task_version, rollout } = one;
    Arc::ptr_eq(spec, &other.spec)
        && (*mark, *task_version, rollout) == (other.mark, other.task_version, &other.rollout)
}

impl Transaction {
    /// The same in fewer bytes, for the log: services are told by what they are in `state`. What that is the transaction has
    /// to expect, and nothing before it in the transaction may change it.
    #[must_use]
    pub fn in_brief(mut self, state: &State) -> Self {
        for place in 0..self.changes.len() {
            let (before, rest) = self.changes.split_at_mut(place);
            let Some(change @ Change::PutService(_)) = rest.first_mut() else { continue };
            let object = change.concerns()[0];
            let is_touched = before.iter().any(|change| change.concerns().contains(&object));
            let Change::PutService(service) = change else { continue };
            let Some(known) = state.service(service.id) else { continue };
            let expected = Expect { object: ObjectId::Service(known.id), version: known.version };
            if !is_touched && self.expect.contains(&expected) {
                *change = Change::UpdateService(Box::new(ServiceUpdate::between(known, service)));
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::service::{remove, rollback, update},
        state::Refusal,
        testing::{TestHarness, node, service},
        updater::GoBack,
    };
    use proto::model::REVISIONS_MAX;

    fn size(transaction: &Transaction) -> usize {
        rmp_serde::to_vec_named(transaction).unwrap().len()
    }

    #[test]
    fn an_update_in_brief_does_the_same_and_does_not_grow_with_the_revisions() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let id = harness.create(service("web"));
        for number in 0..=REVISIONS_MAX {
            harness.update_image(id, &format!("web:{number}"));
            harness.settle();
        }
        let known = harness.service(id);
        let mut spec = ServiceSpec::clone(&known.spec);
        spec.task.container.image = "web:new".parse().unwrap();
        let updated = update(&harness.state, &known, known.version, spec, harness.now).unwrap();
        let back = rollback(&harness.state, &known, GoBack::default(), harness.now).unwrap();
        for whole in [updated, back, remove(&known, harness.now)] {
            let brief = whole.clone().in_brief(&harness.state);
            assert!(size(&brief) * 3 < size(&whole), "{} and {} bytes", size(&brief), size(&whole));
            let brief: Transaction =
                rmp_serde::from_slice(&rmp_serde::to_vec_named(&brief).unwrap()).unwrap();
            let (mut one, mut other) = (harness.state.clone(), harness.state.clone());
            assert_eq!(one.apply(&whole), other.apply(&brief));
            assert_eq!(one, other);
        }
    }

    #[test]
    fn a_label_is_written_without_the_rest_of_its_spec() {
        let mut harness = TestHarness::new();
        let id = harness.create(service("web"));
        let known = harness.service(id);
        let mut spec = ServiceSpec::clone(&known.spec);
        spec.labels.insert("tier".into(), "front".into());
        let whole = update(&harness.state, &known, known.version, spec, harness.now).unwrap();
        let brief = whole.clone().in_brief(&harness.state);
        assert!(size(&brief) < 512, "{} bytes instead of {}", size(&brief), size(&whole));
    }

    #[test]
    fn an_update_of_an_older_version_is_refused_in_brief_as_well() {
        let mut harness = TestHarness::new();
        let id = harness.create(service("web"));
        let whole = remove(&harness.service(id), harness.now);
        let brief = whole.clone().in_brief(&harness.state);
        harness.scale(id, 5);
        assert_eq!(whole.clone().in_brief(&harness.state), whole);
        for transaction in [whole, brief] {
            let refused = harness.state.clone().apply(&transaction);
            assert!(matches!(refused, Err(Refusal::Stale { .. })), "{refused:?}");
        }
    }

    #[test]
    fn a_service_that_is_not_expected_is_written_whole() {
        let mut harness = TestHarness::new();
        let id = harness.create(service("web"));
        let mut removal = remove(&harness.service(id), harness.now);
        assert_ne!(removal.clone().in_brief(&harness.state), removal);
        removal.expect.clear();
        assert_eq!(removal.clone().in_brief(&harness.state), removal);
    }
}
