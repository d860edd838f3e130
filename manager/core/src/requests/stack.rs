//! Creates or updates all objects of a stack in one transaction.

pub use super::stack_removal::{Removed, remove, remove_source, remove_with};
use super::{
    autoscale, followers, network, port_access,
    route::Claims,
    service::{self, ServiceError},
    stack_addresses, stack_anonymous_volumes, stack_kept, stack_payloads,
    stack_removal::check_leaving,
    stack_sent_paths,
};
use crate::{
    queries::{conditions, dependencies::is_step, slots::with_failed_slots_reset},
    routes, stacks,
    state::{
        Change, Expect, ObjectId, State, Transaction,
        invariants::route_claims::{check_request, displaced_edge},
    },
};
use proto::{
    model::{
        Content, Id, IdSource, Name, Network, NetworkId, NetworkSpec, PayloadId, PayloadKind, PayloadName,
        Problems, RestartCondition, RolloutState, Service, ServiceId, ServiceSpec, Stack, StackCondition,
        StackId, StackService, StackSpec, Timestamp, field_path::REPLICAS, problem::Subject, stack::stack_of,
        writers::COMPOSE_PROJECT_LABEL,
    },
    wire::ErrorObject,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::discriminant,
    sync::Arc,
};

/// Ids for whatever of a stack is not there yet, drawn by the caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewIds {
    /// The stack's.
    pub stack: StackId,
    /// The services', by name.
    pub services: BTreeMap<Name, ServiceId>,
    /// The networks', by name. What a spec attaches to by these is one of the stack's own networks.
    pub networks: BTreeMap<Name, NetworkId>,
    /// The secrets' and configs'.
    pub payloads: BTreeMap<(PayloadKind, PayloadName), PayloadId>,
}

impl NewIds {
    /// Draws an id for everything.
    pub fn draw(spec: &StackSpec, ids: &mut dyn IdSource) -> Self {
        let services = spec.services.iter().map(|one| one.spec.name.clone());
        let services = services.map(|name| (name, Id::from_bits(ids.next_bits()))).collect();
        let networks = spec.networks.iter().map(|network| network.name.clone());
        let networks = networks.map(|name| (name, Id::from_bits(ids.next_bits()))).collect();
        let payloads = spec.payloads.iter().map(|payload| (payload.kind, payload.name.clone()));
        let payloads = payloads.map(|key| (key, Id::from_bits(ids.next_bits()))).collect();
        Self { stack: Id::from_bits(ids.next_bits()), services, networks, payloads }
    }
}

/// What becomes of one object.
#[derive(Debug, Clone, PartialEq)]
pub struct StackChange {
    /// Its name.
    pub name: String,
    /// What becomes of it.
    pub action: Action,
    /// What kind of object it is.
    pub object: StackObject,
}

/// An object of a stack.
#[derive(Debug, Clone, PartialEq)]
pub enum StackObject {
    /// A network.
    Network,
    /// A service: what it is, and what it is to be.
    Service {
        /// What it is.
        before: Option<Arc<ServiceSpec>>,
        /// What it is to be.
        after: Option<Arc<ServiceSpec>>,
    },
    /// A secret or config.
    Payload {
        /// Which of the two.
        kind: PayloadKind,
        /// Whether it gets a new content.
        content_differs: bool,
        /// Whether it gets other labels.
        labels_differ: bool,
    },
}

/// What is done to an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Nothing.
    None,
    /// It is made.
    Create,
    /// It is changed.
    Update,
    /// It is removed.
    Remove,
}

/// How a stack becomes what is asked for.
#[derive(Debug, Clone)]
pub struct Applied {
    /// The change of the state; it may change nothing.
    pub transaction: Transaction,
    /// What it does, to the reader.
    pub changes: Vec<StackChange>,
    /// The stack.
    pub stack: StackId,
    /// The state that it leads to.
    pub state: State,
}

/// The part of a stack's spec to apply.
#[derive(Debug, Clone, Default)]
pub(crate) struct Selection {
    /// The services that stay as they are.
    pub skipped: BTreeSet<Name>,
    /// The services whose tasks are replaced even if their spec is unchanged.
    pub reruns: BTreeSet<Name>,
    /// The services outside the spec that are removed even without `prune`.
    pub removed: BTreeSet<Name>,
    /// Whether all objects outside the spec are removed.
    pub prune: bool,
    /// Whether new services start without waiting for their dependencies.
    pub ignores_dependencies: bool,
}

/// Applies all of a stack's spec, without a release.
#[cfg(any(test, feature = "testing"))]
pub fn apply(
    state: &State,
    spec: StackSpec,
    contents: Vec<Content>,
    prune: bool,
    ids: &NewIds,
    now: Timestamp,
) -> Result<Applied, Problems> {
    apply_selected(state, spec, contents, &Selection { prune, ..Selection::default() }, ids, now)
}

/// Applies a stack's spec, or returns every reason why it is rejected.
///
/// `contents` are those of the spec's secrets and configs, in their order.
///
/// Each object is requested separately, on the state that the earlier ones leave, so it passes the same checks as on its own.
pub(crate) fn apply_selected(
    state: &State,
    spec: StackSpec,
    contents: Vec<Content>,
    selection: &Selection,
    ids: &NewIds,
    now: Timestamp,
) -> Result<Applied, Problems> {
    let mut problems = Problems::default();
    let known = state.stack_named(&spec.name);
    if let Some(stack) = known.filter(|stack| stack.removing) {
        problems.add("STACK", format!("stack `{}` is being removed: try again in a moment", stack.spec.name));
        return Err(problems);
    }
    let mut work = Work {
        scratch: state.clone(),
        transaction: Transaction::default(),
        changes: Vec::new(),
        problems,
        now,
        members: known
            .into_iter()
            .flat_map(|stack| stacks::services_of(state, stack))
            .map(|it| it.id)
            .collect(),
    };
    let mut spec = spec;
    for network in &spec.networks {
        work.network(&spec, network, ids);
    }
    let missing = spec.networks.iter().filter(|network| work.scratch.network_named(&network.name).is_none());
    let rejected: Vec<NetworkId> = missing.filter_map(|it| ids.networks.get(&it.name).copied()).collect();
    let renewed = work.payloads(&spec, contents, ids);
    for one in &mut spec.services {
        work.find_contents(&spec.name, &mut one.spec);
    }
    conditions::check(&spec, &mut work.problems);
    let mut waiting: BTreeSet<ServiceId> = known.map(|stack| stack.waiting.clone()).unwrap_or_default();
    for one in spec.services.iter().filter(|one| !selection.skipped.contains(&one.spec.name)) {
        // The network's own error is the cause, and already fails the deployment.
        if one.spec.task.attachments.iter().any(|attachment| rejected.contains(&attachment.network)) {
            continue;
        }
        if let Some(edge) = displaced_edge(&work.scratch, &one.spec) {
            let removal = service::remove(edge, now);
            work.take(Ok::<_, Problems>(removal), "STACK");
        }
        let is_it = |former: &&StackService| former.spec.name == one.spec.name;
        let former = known.and_then(|stack| stack.spec.services.iter().find(is_it));
        let created = work.service(&spec, one, former, selection.reruns.contains(&one.spec.name), ids);
        waiting.extend(created.filter(|_| !one.depends_on.is_empty() && !selection.ignores_dependencies));
    }
    let (mut leaving, mut leaving_payloads, mut gone) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    if let Some(stack) = known {
        let named: BTreeSet<&Name> = spec.networks.iter().map(|network| &network.name).collect();
        // One that was to go and is asked for again stays.
        let still =
            |id: &&NetworkId| state.network(**id).is_some_and(|network| !named.contains(&network.spec.name));
        leaving = stack.leaving.iter().filter(still).copied().collect();
        gone = work.remove_unnamed(stack, &spec, selection);
        if selection.prune {
            leaving.extend(work.leaving(stack, &named));
        }
        leaving_payloads = work.leaving_payloads(stack, &spec, selection.prune);
    }
    work.follow(&spec, &renewed, &selection.skipped);
    work.check_claims(state, &spec);
    stack_addresses::check(state, &work.scratch, &spec, &mut work.problems);
    // The services that a batch skips may still pair up by their old specs.
    if selection.skipped.is_empty() && work.problems.0.is_empty() {
        followers::check_stack(&work.scratch, &spec, &mut work.problems);
    }
    waiting.retain(|id| !gone.contains(id));
    let as_applied = |one: StackService| match selection.skipped.contains(&one.spec.name) {
        true => known?.spec.services.iter().find(|former| former.spec.name == one.spec.name).cloned(),
        false => Some(one),
    };
    spec.services = spec.services.into_iter().filter_map(as_applied).collect();
    spec.services.iter_mut().for_each(|one| one.spec.client_data.clear());
    let id = known.map_or(ids.stack, |stack| stack.id);
    let stack = Stack {
        id,
        version: 0,
        created_at: known.map_or(now, |stack| stack.created_at),
        updated_at: now,
        ttl: known.and_then(|stack| stack.ttl.clone()),
        spec: Arc::new(spec),
        waiting,
        leaving,
        removing: false,
        leaving_payloads,
        records_kernel_options: true,
    };
    let same = |known: &Arc<Stack>| {
        known.spec == stack.spec
            && known.waiting == stack.waiting
            && known.leaving == stack.leaving
            && known.leaving_payloads == stack.leaving_payloads
    };
    if !known.is_some_and(same) {
        let expect = Expect { object: ObjectId::Stack(id), version: known.map_or(0, |stack| stack.version) };
        work.take(
            Ok::<_, Problems>(Transaction {
                expect: vec![expect],
                changes: vec![Change::PutStack(Box::new(stack))],
            }),
            "STACK",
        );
    }
    let Work { scratch, transaction, changes, problems, .. } = work;
    problems.finish(Applied { transaction, changes, stack: id, state: scratch })
}

/// The parts so far, and the state that they lead to.
pub(super) struct Work {
    pub(super) scratch: State,
    transaction: Transaction,
    changes: Vec<StackChange>,
    pub(super) problems: Problems,
    pub(super) now: Timestamp,
    /// The stack's services before the deployment.
    members: Vec<ServiceId>,
}

impl Work {
    /// Adds a part, or the reason why it is rejected.
    pub(super) fn take<E: std::fmt::Display>(
        &mut self,
        part: Result<Transaction, E>,
        subject: impl Subject + Copy,
    ) -> bool {
        let Some(mut part) = self.problems.take(subject, part) else { return false };
        // The state checks routes against all services that are not expected. A later part may still change the stack's own, so
        // those are left to `check_claims`.
        let own_expects = part.expect.len();
        let has_claims = |change: &Change| match change {
            Change::PutService(it) => !it.spec.routes.is_empty() || !it.spec.ports.is_empty(),
            _ => false,
        };
        if part.changes.iter().any(has_claims) {
            let members = self.members.iter().map(|&id| ObjectId::Service(id));
            part.expect
                .extend(members.map(|object| Expect { object, version: self.scratch.version_of(object) }));
        }
        let applied = self.scratch.apply(&part);
        part.expect.truncate(own_expects);
        if self.problems.take(subject, applied).is_none() {
            return false;
        }
        self.transaction.expect.extend(part.expect);
        self.transaction.changes.extend(part.changes);
        true
    }

    /// Like [`Self::take`], for errors that identify their field.
    pub(super) fn take_located(
        &mut self,
        part: Result<Transaction, impl Into<Problems>>,
        object: &ErrorObject,
    ) -> bool {
        self.problems.take_within(object, part).is_some_and(|part| self.take(Ok::<_, Problems>(part), object))
    }

    fn network(&mut self, stack_spec: &StackSpec, spec: &NetworkSpec, ids: &NewIds) {
        let stack = &stack_spec.name;
        let subject = ErrorObject::new("network", &spec.name);
        let Some(present) = self.scratch.network_named(&spec.name).cloned() else {
            let Some(&id) = ids.networks.get(&spec.name) else { return };
            let addresses = stack_addresses::wanted(&self.scratch, stack_spec, id);
            let made = network::create_for(&self.scratch, id, spec.clone(), addresses, self.now);
            if self.take_located(made, &subject) {
                self.note(&spec.name, Action::Create, StackObject::Network);
            }
            return;
        };
        let is_own = stack_of(&present.spec.labels) == Some(stack.as_str());
        if !is_own && present.spec.labels.get(COMPOSE_PROJECT_LABEL).is_some_and(|it| it == stack.as_str()) {
            self.problems.add(&subject, "the Compose project of the same name has this network: deploy with --replace-containers on its node, or run `docker compose down` first");
        } else if !is_own {
            self.problems.add(
                &subject,
                "a network with this name already exists outside the stack: set external: true to use it, or \
             rename the stack's network",
            );
        } else if present.spec == *spec {
            self.note(&spec.name, Action::None, StackObject::Network);
        } else if differing(&present.spec, spec).iter().all(|part| CHANGED_IN_PLACE.contains(part)) {
            let expect = vec![Expect { object: ObjectId::Network(present.id), version: present.version }];
            let changed = Network { spec: spec.clone(), ..Network::clone(&present) };
            let changes = vec![Change::PutNetwork(Box::new(changed))];
            if self.take(Ok::<_, Problems>(Transaction { expect, changes }), &subject) {
                self.note(&spec.name, Action::Update, StackObject::Network);
            }
        } else {
            self.problems.add(&subject, format!(
                "a network cannot be updated, and this one differs in {}: rename it, or remove the stack first",
                differing(&present.spec, spec).join(", ")
            ));
        }
    }

    /// Creates or updates a service; returns its ID if it is new.
    fn service(
        &mut self,
        stack_spec: &StackSpec,
        asked: &StackService,
        former: Option<&StackService>,
        reruns: bool,
        ids: &NewIds,
    ) -> Option<ServiceId> {
        let (stack, spec) = (&stack_spec.name, &asked.spec);
        let subject = ErrorObject::new("service", &spec.name);
        let Some(present) = self.scratch.service_named(&spec.name).cloned() else {
            let id = *ids.services.get(&spec.name)?;
            let mut after = routes::with_stack_label_routes(&self.scratch, stack_spec, spec.clone());
            self.problems.take_within(&subject, port_access::resolve(&self.scratch, None, &mut after))?;
            let made = service::create_with(&self.scratch, id, after.clone(), Claims::Deferred, self.now);
            let object = StackObject::Service { before: None, after: Some(Arc::new(after)) };
            return self.take_located(made, &subject).then(|| {
                self.note(&spec.name, Action::Create, object);
                id
            });
        };
        if stack_of(&present.spec.labels) != Some(stack.as_str()) {
            self.problems.add(&subject, "a service with this name already exists outside the stack: rename one of them, or remove the \
             existing one");
            return None;
        }
        if discriminant(&present.spec.mode) != discriminant(&spec.mode) {
            self.replace_service(stack_spec, &present, spec, ids);
            return None;
        }
        let kept = stack_kept::kept(asked, former, &present.spec);
        let mut spec = routes::with_stack_label_routes(&self.scratch, stack_spec, kept);
        self.problems
            .take_within(&subject, port_access::resolve(&self.scratch, Some(&present.spec), &mut spec))?;
        spec.client_data.clone_from(&present.spec.client_data);
        // Tasks replaced by force are not to be replaced again.
        spec.task.force_update = present.spec.task.force_update.wrapping_add(reruns.into());
        stack_anonymous_volumes::inherit(&mut spec, &present.spec);
        stack_sent_paths::follow(&self.scratch, &mut spec, &present);
        // Docker has it that asking again resumes.
        let paused = [RolloutState::Paused, RolloutState::RollbackPaused];
        let is_paused = present.rollout.as_ref().is_some_and(|rollout| paused.contains(&rollout.state));
        let object =
            StackObject::Service { before: Some(present.spec.clone()), after: Some(Arc::new(spec.clone())) };
        // A step's first failure pauses its rollout, and a retry may still complete it.
        let has_completed = || {
            present.spec.task.restart.condition != RestartCondition::Any
                && present.replicas() != Some(0)
                && conditions::meets(&self.scratch, &present, StackCondition::Completed)
        };
        // A rollout refills the slots itself, and releases decide when steps and jobs run again.
        let may_revive =
            !spec.needs_new_tasks(&present.spec) && !spec.mode.is_job() && !is_step(stack_spec, &spec.name);
        let revived = may_revive.then(|| with_failed_slots_reset(&self.scratch, &present)).flatten();
        if *present.spec == spec && revived.is_none() && (!is_paused || has_completed()) {
            self.note(&spec.name, Action::None, object);
            return None;
        }
        let name = spec.name.clone();
        let followed = stack_payloads::job_with_contents(&present, &spec, self.now);
        let updated = match followed.or_else(|| stack_sent_paths::job_update(&present, &spec)) {
            Some(followed) => Ok(followed),
            None => {
                // Client data alone is no change, because an update would run a job again.
                super::client_data::replace(&mut spec, &asked.spec);
                let spec =
                    if asked.keep_scale { autoscale::with_present_number(&present, spec) } else { spec };
                let present = revived.as_ref().unwrap_or(&present);
                service::update_to(&self.scratch, present, present.version, spec, Claims::Deferred, self.now)
            }
        };
        if let Err(ServiceError::ScaledByLoad { min, max, .. }) = updated {
            let message = format!(
                "deploy.replicas cannot be changed while deploy.autoscale keeps the service between {min} \
                 and {max} tasks: remove `replicas`"
            );
            self.problems.0.extend(Problems::one(REPLICAS.labeled(""), message).within(&subject).0);
            return None;
        }
        if self.take_located(updated, &subject) {
            self.note(&name, Action::Update, object);
        }
        None
    }

    /// Checks the routes of the changed services against the result of the whole deployment, so that routes can move between them.
    fn check_claims(&mut self, before: &State, spec: &StackSpec) {
        for one in &spec.services {
            let Some(service) = self.scratch.service_named(&one.spec.name) else { continue };
            let known = before.service(service.id).map(|known| &**known);
            if known.is_none_or(|known| known.spec_version != service.spec_version) {
                let checked = check_request(&self.scratch, known, service);
                self.problems.take_within(
                    &ErrorObject::new("service", &one.spec.name),
                    checked.map_err(ServiceError::Route),
                );
            }
        }
    }

    /// Removes the selected services that a stack no longer names.
    fn remove_unnamed(
        &mut self,
        stack: &Stack,
        spec: &StackSpec,
        selection: &Selection,
    ) -> BTreeSet<ServiceId> {
        let is_named = |service: &Service| spec.services.iter().any(|one| one.spec.name == service.spec.name);
        let unnamed: Vec<Arc<Service>> = stacks::services_of(&self.scratch, stack)
            .filter(|service| selection.prune || selection.removed.contains(&service.spec.name))
            .filter(|service| !service.removing && !is_named(service) && !service.spec.is_one_off())
            .cloned()
            .collect();
        for service in &unnamed {
            let name = &service.spec.name;
            if self.take(
                Ok::<_, Problems>(service::remove(service, self.now)),
                &ErrorObject::new("service", name),
            ) {
                let object = StackObject::Service { before: Some(service.spec.clone()), after: None };
                self.note(name, Action::Remove, object);
            }
        }
        unnamed.iter().map(|service| service.id).collect()
    }

    /// The networks that a stack no longer names.
    fn leaving(&mut self, stack: &Stack, named: &BTreeSet<&Name>) -> BTreeSet<NetworkId> {
        let mut leaving = BTreeSet::new();
        let own: Vec<NetworkId> = stacks::networks_of(&self.scratch, stack).collect();
        for id in own {
            let Some(name) = self.scratch.network(id).map(|network| network.spec.name.clone()) else {
                continue;
            };
            if !named.contains(&name) {
                check_leaving(&self.scratch, stack.spec.name.as_str(), id, &mut self.problems);
                if !stack.leaving.contains(&id) {
                    self.note(&name, Action::Remove, StackObject::Network);
                }
                leaving.insert(id);
            }
        }
        leaving
    }

    pub(super) fn note(&mut self, name: impl ToString, action: Action, object: StackObject) {
        self.changes.push(StackChange { name: name.to_string(), action, object });
    }
}

/// The parts of a network that no node knows of.
const CHANGED_IN_PLACE: [&str; 2] = ["labels", "attachable"];

/// The parts in which two networks differ, as a Compose file calls them.
fn differing(one: &NetworkSpec, other: &NetworkSpec) -> Vec<&'static str> {
    [
        ("labels", one.labels != other.labels),
        ("enable_ipv6", one.ipv6 != other.ipv6),
        ("internal", one.internal != other.internal),
        ("attachable", one.attachable != other.attachable),
        ("ingress", one.ingress != other.ingress),
        ("ipam", one.ipv4_pool != other.ipv4_pool || one.ipv6_pool != other.ipv6_pool),
        ("its MTU", one.mtu != other.mtu),
        ("driver", one.kind != other.kind),
        ("encrypted", one.encrypted != other.encrypted),
    ]
    .into_iter()
    .filter_map(|(name, differs)| differs.then_some(name))
    .collect()
}

#[cfg(test)]
#[path = "stack_tests.rs"]
mod tests;
