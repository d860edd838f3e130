//! Stories of services that have no task while nobody is connected.

use manager_core::testing::service;
use proto::model::ServiceId;
use std::time::Duration;
use tests::sim::{Failure, Settings, World};

/// Longer than anything takes that does not wait for a fault to be noticed.
const SOON: Duration = Duration::from_secs(20);
/// Longer than a fault is noticed in and made up for, and than it takes until nobody can be on the way to a new task any more.
const A_WHILE: Duration = Duration::from_secs(90);

/// A cluster of three nodes, with a service of two tasks that run.
fn with_web() -> Result<(World, ServiceId), Failure> {
    let mut world = World::new(Settings::scripted(21, 3, 3));
    let web = world.create(service("web").replicas(2).ingress_port(80).idle(10).build())?;
    world.wait_for("two tasks run", SOON, |world| world.running(web).len() == 2)?;
    Ok((world, web))
}

fn is_served(world: &World, web: ServiceId) -> bool {
    world.clients.of(web).any(|client| client.connected_to().is_some())
}

#[test]
fn a_client_who_waits_is_served_though_the_leader_dies_at_that_moment() -> Result<(), Failure> {
    let (mut world, web) = with_web()?;
    world.wait_for("it has no task", A_WHILE, |world| world.containers_of(web) == 0)?;
    world.visit(web, SOON);
    world.kill_leader();
    world.wait_for("somebody is served", A_WHILE, |world| is_served(world, web))?;
    world.wait_for("two tasks run", SOON, |world| world.running(web).len() == 2)?;
    world.calm_down();
    world.converge().map(drop)
}

#[test]
fn a_service_has_tasks_for_as_long_as_somebody_is_connected_and_none_after_a_while() -> Result<(), Failure> {
    let (mut world, web) = with_web()?;
    world.run_for(Duration::from_secs(1))?;
    world.visit(web, 3 * A_WHILE);
    world.run_for(2 * A_WHILE)?;
    assert!(is_served(&world, web));
    assert_eq!(world.running(web).len(), 2);
    world.wait_for("it has no task", 2 * A_WHILE, |world| world.containers_of(web) == 0)?;
    world.calm_down();
    world.converge().map(drop)
}
