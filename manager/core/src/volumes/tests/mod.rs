//! Placement by data, on a cluster of three nodes.

mod admission;
mod anonymous_volumes;
mod departure;
mod host_paths;
mod named;
mod records;
mod removal;

use super::*;
use crate::{
    requests::data,
    state::{Change, records::volumes::Contents},
    testing::{ServiceBuilder, TestHarness, node, service},
};
use proto::model::{Availability, BindOptions, MountKind, NodeId, ServiceId, Timestamp};

const PATH: &str = "/srv/data";

fn cluster() -> TestHarness {
    let mut harness = TestHarness::new();
    (1..=3).for_each(|number| _ = harness.add(node(number)));
    harness
}

fn id(node: u128) -> NodeId {
    NodeId::from_bits(node)
}

/// Returns a service of the stack `shop`.
fn member(name: &str) -> ServiceBuilder {
    service(name).of_stack("shop")
}

fn found(name: &str, contents: Contents) -> Observation {
    Observation { name: name.into(), contents, stack: None, imported_at: None, host_contents: None }
}

fn imported(name: &str) -> Observation {
    Observation { imported_at: Some(Timestamp(1)), ..found(name, Contents::Data) }
}

/// Returns a writable bind mount as Compose's short syntax makes it.
fn directory() -> MountKind {
    directory_at(PATH)
}

fn directory_at(path: &str) -> MountKind {
    MountKind::Bind {
        source: path.into(),
        options: BindOptions { create_source: true, ..Default::default() },
    }
}

impl TestHarness {
    fn observe(&mut self, node: u128, found: impl Into<Vec<Observation>>) {
        self.apply(&observe(
            &self.state,
            id(node),
            self.state.version(),
            &[PATH.to_owned()].into(),
            found.into(),
        ));
        self.settle();
    }

    fn start(&mut self, service: ServiceBuilder) -> ServiceId {
        let service = self.create(service);
        self.settle();
        service
    }

    /// Starts a service whose replicas use one copy on each of the first nodes, as 0.4 placed them.
    fn start_per_node(&mut self, service: ServiceBuilder, nodes: u32) -> ServiceId {
        let service = self.create_unchecked(service.replicas(nodes));
        self.assign_from(service, 1);
        self.settle();
        service
    }

    /// Assigns a service's tasks to consecutive nodes, whatever they mount.
    fn assign_from(&mut self, service: ServiceId, first: u128) {
        self.fill_slots();
        for (task, node) in self.live(service).into_iter().zip(first..) {
            self.change(Change::AssignTask {
                task: task.id,
                node: id(node),
                at: self.now,
                addresses: Vec::new(),
                generic: Default::default(),
            });
        }
    }

    /// Returns why a service cannot be created.
    fn rejection(&self, service: ServiceBuilder) -> Option<String> {
        let created = crate::requests::service::create(
            &self.state,
            ServiceId::from_bits(999),
            service.build(),
            self.now,
        );
        created.err().map(|error| error.to_string())
    }

    /// Returns the node of each live task, or 0 if it waits.
    fn nodes_of(&self, service: ServiceId) -> Vec<u128> {
        self.live(service).iter().map(|task| task.node.map_or(0, NodeId::bits)).collect()
    }

    fn reason(&self, service: ServiceId) -> String {
        self.live(service)[0].status.message.to_string()
    }

    fn evacuate(&mut self, node: u128) {
        self.drain(id(node));
        self.settle();
    }

    fn retire(&mut self, node: u128) {
        self.evacuate(node);
        self.remove_node(id(node));
        self.settle();
    }

    fn leave(&mut self, service: ServiceId) {
        self.apply(&data::leave(&self.state, &self.service(service), None).unwrap());
        self.settle();
    }

    fn warnings(&self) -> String {
        let names: Vec<_> = self.state.services().map(|service| service.spec.name.clone()).collect();
        warnings(&self.state, &names).join("\n")
    }
}
