//! Things that happen to a cluster.

use super::{
    networks::NetworkEvent,
    payloads::PayloadEvent,
    stacks::StackEvent,
    wish::{Attached, Networks, Wish, attached, wish},
};
use crate::{
    requests::service::Control,
    testing::{BROKEN_IMAGE, MISSING_IMAGE, ServiceBuilder, TestHarness, network_in, node},
};
use proptest::prelude::*;
use proto::model::{
    Availability, EndpointMode, NetworkAttachment, NetworkId, NodeId, ServiceId, ServiceMode, Task, TaskState,
};
use std::{sync::Arc, time::Duration};

/// One thing that happens. Numbers choose among what there is.
#[derive(Debug, Clone)]
pub(super) enum Event {
    Create(Wish),
    Update { service: usize, image: usize },
    Scale { service: usize, replicas: u32 },
    Rollback { service: usize },
    Repeat { service: usize },
    Control { service: usize, control: Control },
    Remove { service: usize },
    Attach { service: usize, networks: Attached },
    EndpointMode { service: usize, dnsrr: bool },
    Network(NetworkEvent),
    Payload(PayloadEvent),
    Stack(StackEvent),
    End { task: usize, state: TaskState },
    AddNode { ssd: bool },
    RemoveNode { node: usize },
    Availability { node: usize, availability: Availability },
    Label { node: usize, ssd: bool },
    Disk { node: usize, is_full: bool },
    Offline { node: usize },
    Online { node: usize },
    AgentsObey,
    Time { ms: u64 },
}

pub(super) fn event() -> impl Strategy<Value = Event> {
    let which = 0usize..100;
    let ends = prop_oneof![2 => Just(TaskState::Failed), 1 => Just(TaskState::Complete)];
    let availability =
        prop_oneof![Just(Availability::Active), Just(Availability::Pause), Just(Availability::Drain)];
    prop_oneof![
        3 => wish().prop_map(Event::Create),
        3 => (which.clone(), which.clone()).prop_map(|(service, image)| Event::Update { service, image }),
        2 => (which.clone(), 0u32..6).prop_map(|(service, replicas)| Event::Scale { service, replicas }),
        1 => which.clone().prop_map(|service| Event::Rollback { service }),
        1 => which.clone().prop_map(|service| Event::Repeat { service }),
        1 => (which.clone(), control()).prop_map(|(service, control)| Event::Control { service, control }),
        1 => which.clone().prop_map(|service| Event::Remove { service }),
        1 => (which.clone(), attached()).prop_map(|(service, networks)| Event::Attach { service, networks }),
        1 => (which.clone(), any::<bool>()).prop_map(|(service, dnsrr)| Event::EndpointMode { service, dnsrr }),
        4 => super::networks::event().prop_map(Event::Network),
        5 => super::payloads::event().prop_map(Event::Payload),
        3 => super::stacks::event().prop_map(Event::Stack),
        3 => (which.clone(), ends).prop_map(|(task, state)| Event::End { task, state }),
        2 => any::<bool>().prop_map(|ssd| Event::AddNode { ssd }),
        1 => which.clone().prop_map(|node| Event::RemoveNode { node }),
        2 => (which.clone(), availability).prop_map(|(node, availability)| Event::Availability { node, availability }),
        1 => (which.clone(), any::<bool>()).prop_map(|(node, ssd)| Event::Label { node, ssd }),
        1 => (which.clone(), any::<bool>()).prop_map(|(node, is_full)| Event::Disk { node, is_full }),
        1 => which.clone().prop_map(|node| Event::Offline { node }),
        2 => which.prop_map(|node| Event::Online { node }),
        6 => Just(Event::AgentsObey),
        4 => prop_oneof![0u64..2_000, 2_000u64..120_000, Just(25 * 3_600_000)].prop_map(|ms| Event::Time { ms }),
    ]
}

fn control() -> impl Strategy<Value = Control> {
    prop_oneof![Just(Control::Pause), Just(Control::Resume), Just(Control::Promote), Just(Control::Cancel)]
}

/// A cluster to which things happen.
pub(super) struct World {
    pub harness: TestHarness,
    /// Whether people are careful: some services have budgets, canaries and delays, or are jobs, and drains have deadlines. In the end not
    /// everything is as asked then.
    pub is_careful: bool,
    made: u32,
    front: NetworkId,
    tiny: NetworkId,
}

impl World {
    pub fn new() -> Self {
        let mut harness = TestHarness::new();
        let front = harness.add_network(network_in("front", "10.1.0.0/24"));
        let tiny = harness.add_network(network_in("tiny", "10.2.0.0/29"));
        for name in ["key", "cert"] {
            harness.add_secret(name, "first content");
        }
        let mut world = World { harness, is_careful: false, made: 0, front, tiny };
        world.happen(Event::AddNode { ssd: true });
        world.happen(Event::AddNode { ssd: false });
        world
    }

    /// Lets it happen; what makes no sense now does not.
    pub fn happen(&mut self, event: Event) {
        let ids = Networks { front: self.front, tiny: self.tiny };
        let harness = &mut self.harness;
        match event {
            Event::Create(wish) => {
                self.made += 1;
                let has_data = wish.volume;
                let spec = wish.spec(self.made, ids);
                let spec = match self.made % 5 {
                    _ if !self.is_careful => spec,
                    0 => spec.job(3, 2),
                    1 | 2 if !has_data => spec.min_available("50%"),
                    3 => spec.update(|config| config.canary = 1),
                    4 => spec.update(|config| config.delay = Duration::from_secs(40)),
                    _ => spec,
                };
                if !is_refused(harness, &spec) {
                    harness.create(spec);
                }
            }
            Event::Attach { service, networks } => {
                let Some(id) = pick(services(harness), service) else { return };
                let attach = NetworkAttachment::new;
                harness.update(id, |spec| {
                    spec.task.attachments = ids.of(networks).into_iter().map(attach).collect();
                });
            }
            Event::EndpointMode { service, dnsrr } => {
                let Some(id) = pick(services(harness), service) else { return };
                let mode = if dnsrr { EndpointMode::Dnsrr } else { EndpointMode::Vip };
                harness.update(id, |spec| spec.endpoint_mode = mode);
            }
            Event::Network(event) => {
                self.made += 1;
                super::networks::happen(harness, event, self.made);
            }
            Event::Payload(event) => {
                self.made += 1;
                super::payloads::happen(harness, event, self.made);
            }
            Event::Stack(event) => super::stacks::happen(harness, event),
            Event::Update { service, image } => {
                let Some(id) = pick(services(harness), service) else { return };
                let images = ["app:1", "app:2", "app:3", BROKEN_IMAGE, MISSING_IMAGE];
                harness.update_image(id, images[image % images.len()]);
            }
            Event::Scale { service, replicas } => {
                let Some(id) = pick(services(harness), service) else { return };
                if matches!(harness.service(id).spec.mode, ServiceMode::Replicated { .. }) {
                    // So few may be too few for what has to stay up.
                    let _ = harness.try_update(id, |spec| spec.mode = ServiceMode::Replicated { replicas });
                }
            }
            Event::Rollback { service } => {
                let Some(id) = pick(services(harness), service) else { return };
                // There may be no previous spec, or its network may be gone.
                let _ = harness.go_back(id, Default::default());
            }
            Event::Repeat { service } => {
                let Some(id) = pick(services(harness), service) else { return };
                harness.update(id, |_| {});
            }
            Event::Control { service, control } => {
                let Some(id) = pick(services(harness), service).filter(|_| self.is_careful) else { return };
                // There may be nothing to control.
                let _ = harness.control(id, control);
            }
            Event::Remove { service } => {
                let Some(id) = pick(services(harness), service) else { return };
                harness.remove(id);
            }
            Event::End { task, state } => {
                let Some(task) = pick(running(harness), task) else { return };
                harness.report(&task, state);
            }
            Event::AddNode { ssd } => {
                self.made += 1;
                let new = node(self.made).resources(4, 4 << 30);
                harness.add(if ssd { new.label("disk", "ssd") } else { new });
            }
            Event::RemoveNode { node } => {
                let Some(id) = pick(nodes(harness), node) else { return };
                harness.remove_node(id);
            }
            Event::Availability { node, availability } => {
                let Some(id) = pick(nodes(harness), node) else { return };
                match availability {
                    Availability::Drain if self.is_careful => {
                        harness.drain_within(id, Duration::from_secs(30));
                    }
                    _ => harness.edit_node(id, |node| node.spec.availability = availability),
                }
            }
            Event::Label { node, ssd } => {
                let Some(id) = pick(nodes(harness), node) else { return };
                let disk = if ssd { "ssd" } else { "hdd" };
                harness.edit_node(id, |node| drop(node.spec.labels.insert("disk".into(), disk.into())));
            }
            Event::Disk { node, is_full } => {
                let Some(id) = pick(nodes(harness), node) else { return };
                fill_disk(harness, id, is_full);
            }
            Event::Offline { node } => {
                let Some(id) = pick(nodes(harness), node) else { return };
                harness.offline.insert(id);
            }
            Event::Online { node } => {
                let Some(id) = pick(nodes(harness), node) else { return };
                harness.offline.remove(&id);
            }
            Event::AgentsObey => drop(harness.agents_obey()),
            Event::Time { ms } => harness.now = harness.now + Duration::from_millis(ms),
        }
    }

    /// Nothing fails any more, and every service is asked for something that works.
    pub fn calm_down(&mut self) {
        let harness = &mut self.harness;
        harness.offline.clear();
        super::networks::calm_down(harness);
        for id in nodes(harness) {
            harness.edit_node(id, |node| node.spec.availability = Availability::Active);
            fill_disk(harness, id, false);
        }
        for id in services(harness) {
            harness.update_image(id, "app:final");
        }
    }

    /// Every service, every stack and every container beside them is removed.
    pub fn clear(&mut self) {
        for id in services(&self.harness) {
            self.harness.remove(id);
        }
        super::networks::clear(&mut self.harness);
        super::stacks::clear(&mut self.harness);
    }
}

fn fill_disk(harness: &mut TestHarness, node: NodeId, is_full: bool) {
    harness.edit_node(node, |node| {
        let said = node.description.get_or_insert_default();
        said.disk.pressure = if is_full { "full".into() } else { String::new() };
    });
}

/// Whether the request would be refused because of a port.
fn is_refused(harness: &TestHarness, spec: &ServiceBuilder) -> bool {
    let spec = spec.clone().build();
    crate::requests::service::create(&harness.state, ServiceId::from_bits(0), spec, harness.now).is_err()
}

pub(super) fn pick<T: Clone>(choices: Vec<T>, which: usize) -> Option<T> {
    choices.get(which.checked_rem(choices.len())?).cloned()
}

pub(super) fn services(harness: &TestHarness) -> Vec<ServiceId> {
    harness.state.services().filter(|service| !service.removing).map(|service| service.id).collect()
}

pub(super) fn nodes(harness: &TestHarness) -> Vec<NodeId> {
    harness.state.nodes().map(|node| node.id).collect()
}

pub(super) fn running(harness: &TestHarness) -> Vec<Arc<Task>> {
    let is_running = |task: &&Arc<Task>| task.status.state == TaskState::Running;
    let is_heard = |task: &&Arc<Task>| task.node.is_some_and(|node| !harness.offline.contains(&node));
    harness.state.tasks().filter(is_running).filter(is_heard).cloned().collect()
}
