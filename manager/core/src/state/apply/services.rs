//! Applying changes of services: their specs, their rollouts and their restarts.

use super::{Refusal, deleted, put};
use crate::state::{
    Event, Expect, IpamOwner, NewRun, ObjectId, State,
    derived::services::step_weight,
    invariants::{ports, route_claims::check_service_put},
};
use proto::model::{
    Autoscaling, Cron, ImageWatch, JobRun, NetworkId, RestartHistory, Rollout, Service, ServiceId,
    ServiceMode, SlotKey, SlotProgress,
};
use std::{collections::BTreeMap, mem::discriminant, sync::Arc};

impl State {
    pub(super) fn put_service(&mut self, service: Service, expected: &[Expect]) -> Result<Event, Refusal> {
        let name = &service.spec.name;
        if !service.removing && self.service_names.get(name).is_some_and(|&holder| holder != service.id) {
            return Err(Refusal::NameTaken(name.to_string()));
        }
        let attachments = &service.spec.task.attachments;
        if let Some(gone) = attachments.iter().find(|it| self.network(it.network).is_none()) {
            return Err(Refusal::NotFound(ObjectId::Network(gone.network)));
        }
        self.check_payloads(&service)?;
        check_service_put(self, &service, expected).map_err(|error| Refusal::Route(error.to_string()))?;
        let (id, version) = (service.id, self.version);
        let before = self.services.get(&id).cloned();
        if let Some(ports::Clash { port, holder }) = ports::clash(self, before.as_deref(), &service) {
            return Err(Refusal::PortTaken { port, holder });
        }
        let is_indexed = before.as_ref().is_some_and(|before| are_indexed_alike(before, &service));
        if !is_indexed {
            self.forget_index_of(id);
        }
        self.touch_networks_of_service(id);
        // Whoever made the change may not have seen the addresses that a loop has given out meanwhile.
        let vips = before.as_ref().map_or_else(BTreeMap::new, |known| known.vips.clone());
        let service = Arc::new(Service { version, spec_version: version, vips, ..service });
        if !is_indexed {
            self.index_service(&service);
        }
        self.index_routes(before.as_deref(), Some(&*service));
        self.note_uses(before.as_deref(), &service);
        self.services.insert_mut(id, service);
        self.touch_service(id);
        self.touch_networks_of_service(id);
        Ok(put(ObjectId::Service(id)))
    }

    pub(super) fn delete_service(&mut self, id: ServiceId) -> Result<Event, Refusal> {
        if self.tasks_of(id).next().is_some() {
            return Err(Refusal::InUse(ObjectId::Service(id)));
        }
        self.touch_networks_of_service(id);
        self.forget_index_of(id);
        self.release_vips(id);
        if let Some(service) = self.services.get(&id).cloned() {
            self.index_routes(Some(&*service), None);
            self.forget_uses(&service);
            self.trim_homes(&service.spec.name);
        }
        self.services.remove_mut(&id);
        self.measured_memory.remove_mut(&id);
        self.forget_service(id);
        Ok(deleted(ObjectId::Service(id)))
    }

    pub(super) fn put_rollout(&mut self, id: ServiceId, rollout: &Rollout) -> Option<Event> {
        let weight = |state: &Self| state.service(id).and_then(|service| step_weight(service));
        let before = weight(self);
        let event = self.change_service(id, |service| {
            if service.rollout.as_ref() == Some(rollout) {
                return false;
            }
            service.rollout = Some(rollout.clone());
            true
        });
        // A canary step decides which version gets connections.
        if weight(self) != before {
            self.touch_networks_of_service(id);
        }
        event
    }

    pub(super) fn change_rollout(
        &mut self,
        id: ServiceId,
        change: impl FnOnce(&mut Rollout),
    ) -> Option<Event> {
        self.change_service(id, |service| {
            let Some(rollout) = &mut service.rollout else { return false };
            let before = rollout.clone();
            change(rollout);
            *rollout != before
        })
    }

    pub(super) fn set_rollout_slot(
        &mut self,
        id: ServiceId,
        slot: SlotKey,
        progress: Option<SlotProgress>,
    ) -> Option<Event> {
        self.change_service(id, |service| {
            let Some(rollout) = &mut service.rollout else { return false };
            rollout.slots.set(slot, progress) != progress
        })
    }

    pub(super) fn set_job_run(&mut self, id: ServiceId, run: &JobRun) -> Option<Event> {
        self.change_service(id, |service| {
            let is_present = |known: &JobRun| known.iteration == run.iteration && known != run;
            let Some(known) = service.job.as_mut().filter(|known| is_present(known)) else { return false };
            *known = run.clone();
            true
        })
    }

    pub(super) fn set_cron(
        &mut self,
        id: ServiceId,
        cron: Option<&Cron>,
        run: Option<&NewRun>,
    ) -> Option<Event> {
        self.change_service(id, |service| {
            if service.cron.as_ref() == cron && run.is_none() {
                return false;
            }
            service.cron = cron.cloned();
            if let Some(NewRun { task_version, run }) = run {
                service.task_version = *task_version;
                service.job = Some(run.clone());
                service.restarts = BTreeMap::new();
            }
            true
        })
    }

    pub(super) fn set_autoscaling(&mut self, id: ServiceId, autoscaling: &Autoscaling) -> Option<Event> {
        self.change_service(id, |service| {
            if service.spec.autoscale.is_none() || service.autoscaling.as_ref() == Some(autoscaling) {
                return false;
            }
            service.autoscaling = Some(autoscaling.clone());
            true
        })
    }

    pub(super) fn set_image_watch(&mut self, id: ServiceId, watch: &ImageWatch) -> Option<Event> {
        self.change_service(id, |service| {
            let is_new = service.image_watch.as_deref() != Some(watch);
            service.image_watch = Some(Box::new(watch.clone()));
            is_new
        })
    }

    pub(super) fn set_restarts(
        &mut self,
        id: ServiceId,
        slot: SlotKey,
        history: Option<&RestartHistory>,
    ) -> Option<Event> {
        self.change_service(id, |service| {
            if service.restarts.get(&slot) == history {
                return false;
            }
            match history {
                Some(history) => service.restarts.insert(slot, history.clone()),
                None => service.restarts.remove(&slot),
            };
            true
        })
    }

    pub(super) fn set_vips(
        &mut self,
        id: ServiceId,
        vips: &BTreeMap<NetworkId, u32>,
    ) -> Result<Option<Event>, Refusal> {
        for (&network, &number) in vips {
            self.check_number(network, number, IpamOwner::Service(id))?;
        }
        self.touch_networks_of_service(id);
        self.release_vips(id);
        let event = self.change_service(id, |service| {
            let changed = service.vips != *vips;
            service.vips.clone_from(vips);
            changed
        });
        if let Some(service) = self.service(id).cloned() {
            self.index_vips(&service);
            self.touch_networks_of_service(id);
        }
        Ok(event)
    }

    fn release_vips(&mut self, id: ServiceId) {
        let held = self.service(id).map_or_else(BTreeMap::new, |service| service.vips.clone());
        for (network, number) in held {
            self.give_up(network, number, IpamOwner::Service(id));
        }
    }

    pub(in crate::state) fn index_vips(&mut self, service: &Service) {
        for (&network, &number) in &service.vips {
            self.hold(network, number, IpamOwner::Service(service.id));
        }
    }

    /// Enters a service into the indexes by its spec. It keeps its name until a person removes it: its tasks may take long
    /// to end, and until then another service may have the name.
    pub(in crate::state) fn index_service(&mut self, service: &Service) {
        if !service.removing {
            self.service_names.insert_mut(service.spec.name.clone(), service.id);
        }
        if !service.removing && service.spec.uses_ingress_network() {
            self.services_in_ingress.insert_mut(service.id);
        }
        if !service.removing && service.spec.autoscale.is_some() {
            self.services_autoscaled.insert_mut(service.id);
        }
        if !service.removing && service.spec.task.has_fixed_address() {
            self.services_with_fixed_address.insert_mut(service.id);
        }
        if matches!(service.spec.mode, ServiceMode::Global | ServiceMode::GlobalJob) {
            self.services_everywhere.insert_mut(service.id);
        }
        self.index_affinities(service);
        self.index_follower(service);
    }

    fn forget_index_of(&mut self, id: ServiceId) {
        self.services_in_ingress.remove_mut(&id);
        self.services_autoscaled.remove_mut(&id);
        self.services_with_fixed_address.remove_mut(&id);
        self.services_everywhere.remove_mut(&id);
        self.forget_affinities(id);
        self.forget_follower(id);
        if let Some(service) = self.services.get(&id)
            && self.service_names.get(&service.spec.name) == Some(&id)
        {
            self.service_names.remove_mut(&service.spec.name);
        }
    }

    /// Changes what the managers keep beside a service's spec. A service that is gone, or that the
    /// change leaves as it was, gives no event.
    ///
    /// The service is copied at most once in a transaction, however many of its slots are changed.
    fn change_service(&mut self, id: ServiceId, change: impl FnOnce(&mut Service) -> bool) -> Option<Event> {
        let service = Arc::make_mut(self.services.get_mut(&id)?);
        if !change(service) {
            return None;
        }
        service.version = self.version;
        self.touch_service(id);
        Some(put(ObjectId::Service(id)))
    }
}

/// Whether the indexes have the same of both, as of a service before and after most updates: all that `index_service` goes by.
fn are_indexed_alike(one: &Service, other: &Service) -> bool {
    let flags = |service: &Service| {
        let spec = &service.spec;
        (
            service.removing,
            spec.uses_ingress_network(),
            spec.autoscale.is_some(),
            spec.task.has_fixed_address(),
            discriminant(&spec.mode),
        )
    };
    let (spec, others) = (&one.spec, &other.spec);
    flags(one) == flags(other)
        && spec.name == others.name
        && (&spec.task.rules, &spec.task.follows) == (&others.task.rules, &others.task.follows)
}
