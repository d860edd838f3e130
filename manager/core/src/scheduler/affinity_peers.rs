//! Tasks that affinity rules are evaluated against: those in the state, and those placed since it was read.

use super::{
    node_capacity::NodeCapacity,
    rules::{Rule, Rules, Says, Tally},
};
use crate::{queries::failover::reachable_tasks_by_node, state::State};
use proto::model::{
    Affinity, AffinityTo, NodeId, PlacementStrategy, Service, ServiceId, ServiceSpec, Task, TaskId, TasksOf,
};
use std::{
    cell::{OnceCell, RefCell},
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

/// Where tasks are, as far as any rule asks.
pub(super) struct AffinityPeers<'a> {
    state: &'a State,
    /// Whether any rule may ask. In most clusters there are none.
    is_asked: bool,
    /// Where tasks of each service were placed since.
    placed: BTreeMap<ServiceId, Vec<NodeId>>,
    /// The tasks that are being stopped since, which were to run until then.
    stopped: BTreeSet<TaskId>,
    /// The services that have each label. Made when a rule asks.
    by_label: OnceCell<BTreeMap<(&'a str, &'a str), Vec<ServiceId>>>,
    rules: Rc<Rules<'a>>,
}

impl<'a> AffinityPeers<'a> {
    /// For tasks of these specs, which may be older than those of their services.
    pub fn new<'b>(state: &'a State, specs: impl IntoIterator<Item = &'b ServiceSpec>) -> Self {
        let mut specs = specs.into_iter();
        Self {
            state,
            is_asked: state.has_affinities() || specs.any(|spec| !spec.task.rules.is_empty()),
            placed: BTreeMap::new(),
            stopped: BTreeSet::new(),
            by_label: OnceCell::new(),
            rules: Rc::default(),
        }
    }

    /// Has the tasks of this spec placed from now on; gives the rules for them.
    pub fn turn_to(&mut self, service: ServiceId, spec: &'a ServiceSpec) -> Rc<Rules<'a>> {
        let rules = self.own(service, spec).chain(self.of_others(service, spec)).collect();
        self.rules = Rc::new(Rules::new(rules, packs(self.state, spec)));
        self.rules()
    }

    /// The rules for the tasks that are placed now.
    pub fn rules(&self) -> Rc<Rules<'a>> {
        self.rules.clone()
    }

    /// Notes where a task was placed.
    pub fn join(&mut self, service: ServiceId, room: &NodeCapacity<'_>) {
        if self.is_asked {
            self.placed.entry(service).or_default().push(room.id);
            self.rules.note(room.node);
        }
    }

    /// Notes that a task is being stopped.
    pub fn part(&mut self, task: &Task) {
        if self.is_asked && self.stopped.insert(task.id) {
            let node = task.node.and_then(|node| self.state.node(node));
            node.into_iter().for_each(|node| self.rules.let_go(task.service, node));
        }
    }

    /// What the service asks for.
    fn own(&self, service: ServiceId, spec: &'a ServiceSpec) -> impl Iterator<Item = Rule<'a>> {
        let rules = &spec.task.rules;
        let near = rules.affinities.iter().map(|affinity| (affinity, Says::Near(affinity)));
        let far = rules.anti_affinities.iter().map(|affinity| (affinity, Says::Far(affinity)));
        let affinities = near.chain(far).map(move |(affinity, says)| match &affinity.to {
            AffinityTo::Tasks(tasks) => {
                let services = self.services(tasks, spec);
                self.rule(says, services.contains(&service), &services)
            }
            AffinityTo::Nodes(_) => self.rule(says, false, &[]),
        });
        let bounds =
            rules.max_replicas_per.iter().map(move |bound| self.rule(Says::AtMost(bound), true, &[service]));
        affinities.chain(bounds)
    }

    /// Returns the required anti-affinities of other services that match this one, and have it in their scope.
    fn of_others(&self, service: ServiceId, spec: &'a ServiceSpec) -> impl Iterator<Item = Rule<'a>> {
        let names = self.state.has_affinities().then(move || names(spec));
        let of = move |tasks: TasksOf| {
            let followers: Vec<ServiceId> = self.state.affinities_to(&tasks).collect();
            // A limited user's view of the state has the index, but not all services.
            let others = followers.into_iter().filter(move |other| *other != service);
            others.filter_map(|other| self.state.service(other)).flat_map(move |other| {
                let shuns = |affinity: &&Affinity| {
                    affinity.weight.is_none()
                        && is_about(affinity, &tasks)
                        && other.spec.scope.placement.covers(spec)
                };
                // The pending task's users can read the name.
                let name = spec.scope.placement.covers(&other.spec).then_some(&other.spec.name);
                let affinities = other.spec.task.rules.anti_affinities.iter().filter(shuns);
                let rules =
                    affinities.map(|affinity| self.rule(Says::Shunned(name, affinity), false, &[other.id]));
                rules.collect::<Vec<_>>()
            })
        };
        names.into_iter().flatten().flat_map(of)
    }

    fn rule(&self, says: Says<'a>, is_of_itself: bool, services: &[ServiceId]) -> Rule<'a> {
        let tasks = RefCell::new(Tally::by(says.within()));
        let rule = Rule { says, is_of_itself, services: services.to_vec(), tasks };
        for &service in services {
            let mut by_node = reachable_tasks_by_node(self.state, service);
            let stopped = self.stopped.iter().filter_map(|id| self.state.task(*id));
            for node in stopped.filter(|task| task.service == service).filter_map(|task| task.node) {
                by_node.entry(node).and_modify(|tasks| *tasks -= 1);
            }
            for node in self.placed.get(&service).into_iter().flatten() {
                *by_node.entry(*node).or_default() += 1;
            }
            for (node, tasks) in by_node.into_iter().filter(|(_, tasks)| *tasks > 0) {
                self.state.node(node).into_iter().for_each(|node| rule.count(node, tasks));
            }
        }
        rule
    }

    /// Returns the services that a rule of `spec` matches. A label matches only within its service's scope.
    fn services(&self, tasks: &TasksOf, spec: &ServiceSpec) -> Vec<ServiceId> {
        match tasks {
            TasksOf::Service(name) => {
                self.state.service_named(name).map(|service| service.id).into_iter().collect()
            }
            TasksOf::Label(name, value) => {
                let by_label = self.by_label.get_or_init(|| by_label(self.state));
                let labeled = by_label.get(&(name.as_str(), value.as_str())).into_iter().flatten().copied();
                labeled
                    .filter(|id| {
                        self.state.service(*id).is_some_and(|it| it.spec.scope.placement.covers(spec))
                    })
                    .collect()
            }
        }
    }
}

/// Whether a rule is about where a task and others are.
pub(super) fn is_ruled(state: &State, task: &Task) -> bool {
    let rules = &task.spec.task.rules;
    let has_affinities = !rules.affinities.is_empty() || !rules.anti_affinities.is_empty();
    let is_affinity_target = |tasks: TasksOf| state.affinities_to(&tasks).any(|other| other != task.service);
    has_affinities
        || !rules.max_replicas_per.is_empty()
        || state.has_affinities() && names(&task.spec).any(is_affinity_target)
}

/// Whether tasks of a spec are to fill one node after the other.
pub(crate) fn packs(state: &State, spec: &ServiceSpec) -> bool {
    let of_cluster = || state.cluster().map(|cluster| cluster.spec.strategy).unwrap_or_default();
    spec.task.rules.strategy.unwrap_or_else(of_cluster) == PlacementStrategy::BinPack
}

/// Whether tasks of another service have to be near those of this one.
pub(crate) fn is_affinity_target(state: &State, service: &Service) -> bool {
    state.has_affinities()
        && names(&service.spec).any(|tasks| {
            let others = state.affinities_to(&tasks).filter(|other| *other != service.id);
            let mut affinities = others
                .filter_map(|other| state.service(other))
                .filter(|other| other.spec.scope.placement.covers(&service.spec))
                .flat_map(|other| &other.spec.task.rules.affinities);
            affinities.any(|affinity| affinity.weight.is_none() && is_about(affinity, &tasks))
        })
}

/// What rules may call the tasks of a service.
fn names(spec: &ServiceSpec) -> impl Iterator<Item = TasksOf> {
    let labels = spec.labels.iter().map(|(name, value)| TasksOf::Label(name.clone(), value.clone()));
    labels.chain([TasksOf::Service(spec.name.clone())])
}

fn is_about(affinity: &Affinity, tasks: &TasksOf) -> bool {
    matches!(&affinity.to, AffinityTo::Tasks(of) if of == tasks)
}

fn by_label(state: &State) -> BTreeMap<(&str, &str), Vec<ServiceId>> {
    let mut by_label = BTreeMap::<_, Vec<ServiceId>>::new();
    // The tasks of those that are being removed are about to go.
    for service in state.services().filter(|service| !service.removing) {
        for (name, value) in &service.spec.labels {
            by_label.entry((name.as_str(), value.as_str())).or_default().push(service.id);
        }
    }
    by_label
}
