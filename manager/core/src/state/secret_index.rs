//! Index from secrets and configs to the services that may use them, which avoids scanning all services.

use super::{State, invariants::payloads};
use proto::model::{Id, PayloadId, Service, ServiceId};
use rpds::RedBlackTreeSetSync as Set;
use std::{collections::BTreeSet, sync::Arc};

/// All services that use a payload, now or by a spec to which they may go back, and perhaps some that do no more. It is
/// worked out along with the state and is no part of it: states are equal whatever it says.
#[derive(Debug, Clone, Default)]
pub(super) struct SecretIndex(Set<(PayloadId, ServiceId)>);

impl PartialEq for SecretIndex {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl State {
    /// The services that may use a payload, by id: all that do are among them.
    pub(crate) fn possible_users(&self, payload: PayloadId) -> impl Iterator<Item = &Arc<Service>> {
        let of_payload = self.users.0.range((payload, Id::from_bits(0))..);
        let ids = of_payload.take_while(move |(of, _)| *of == payload).map(|(_, service)| service);
        ids.filter_map(|id| self.service(*id))
    }

    /// Notes what a service uses, `before` being what it was. Tasks of a job may still need what an earlier spec named.
    pub(in crate::state) fn note_uses(&mut self, before: Option<&Service>, service: &Service) {
        let tasks = service.spec.mode.is_job().then(|| self.tasks_of(service.id));
        let of_tasks = tasks.into_iter().flatten().flat_map(|task| payloads::of(&task.spec));
        let uses: BTreeSet<PayloadId> = payloads::of_all_specs(service).chain(of_tasks).collect();
        for payload in before.into_iter().flat_map(payloads::of_all_specs) {
            if !uses.contains(&payload) {
                self.users.0.remove_mut(&(payload, service.id));
            }
        }
        for payload in uses {
            self.users.0.insert_mut((payload, service.id));
        }
    }

    /// Forgets who has used a payload that is removed.
    pub(in crate::state) fn forget_users(&mut self, payload: PayloadId) {
        let services: Vec<ServiceId> = self.possible_users(payload).map(|service| service.id).collect();
        for service in services {
            self.users.0.remove_mut(&(payload, service));
        }
    }

    /// Forgets what a service that is removed has used.
    pub(in crate::state) fn forget_uses(&mut self, service: &Service) {
        for payload in payloads::of_all_specs(service) {
            self.users.0.remove_mut(&(payload, service.id));
        }
    }
}
