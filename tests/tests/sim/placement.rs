//! Stories of tasks that leave a node, are moved to one, or make room for others, while the leader dies.

use manager_core::testing::service;
use proto::model::ServiceId;
use std::time::Duration;
use tests::sim::{Failure, Settings, World, requests::Request};

/// Longer than anything takes that does not wait for a fault to be noticed.
const SOON: Duration = Duration::from_secs(20);
/// Longer than a fault is noticed in and made up for.
const A_WHILE: Duration = Duration::from_secs(90);

/// How many tasks of a service run on a machine.
fn on(world: &World, service: ServiceId, host: usize) -> usize {
    world.running(service).iter().filter(|task| world.host_of(task) == host).count()
}

#[test]
fn a_taint_drives_tasks_away_once_they_have_tolerated_it_for_their_time() -> Result<(), Failure> {
    let mut world = World::new(Settings::scripted(31, 3, 3));
    let web = service("web").replicas(3).toleration("broken:NoExecute,seconds=20");
    let web = world.create(web.build())?;
    world.wait_for("each node has a task", SOON, |world| (0..3).all(|host| on(world, web, host) == 1))?;
    let broken = "broken:NoExecute".parse().unwrap();
    world.set_node(0, |spec| _ = spec.taints.insert(broken))?;
    world.kill_leader();
    world.run_for(Duration::from_secs(12))?;
    assert_eq!(on(&world, web, 0), 1);
    world.wait_for("others do its work", A_WHILE, |world| {
        on(world, web, 0) == 0 && world.running(web).len() == 3
    })?;
    world.calm_down();
    world.converge().map(drop)
}

#[test]
fn a_node_that_is_back_gets_tasks_again() -> Result<(), Failure> {
    let mut world = World::new(Settings { rebalances: true, ..Settings::scripted(32, 3, 3) });
    // A task holds its memory until it has gone, so that another node looks better also where a move gains nothing.
    let web = world.create(service("web").replicas(4).memory(1 << 30).build())?;
    world.wait_for("each node has a task", A_WHILE, |world| {
        (0..3).all(|host| on(world, web, host) > 0) && world.running(web).len() == 4
    })?;
    // What ends as soon as it has started says that its node is not fit for it.
    world.run_for(SOON)?;
    assert!(on(&world, web, 1) > 0);
    world.power_off(1);
    world.wait_for("others do its work", A_WHILE, |world| {
        on(world, web, 1) == 0 && world.running(web).len() == 4
    })?;
    world.power_back(1);
    world.wait_for("a task is moved there", A_WHILE, |world| {
        let node = Some(world.hosts[1].id);
        let mut tasks = world.state().tasks_of(web);
        tasks.any(|task| task.is_runnable() && task.moved.is_some() && task.node == node)
    })?;
    world.kill_leader();
    world.wait_for("it runs there", A_WHILE, |world| {
        on(world, web, 1) == 1 && world.running(web).len() == 4
    })?;
    world.calm_down();
    world.converge().map(drop)
}

#[test]
fn a_task_makes_room_for_a_more_important_one_and_is_back_when_that_has_gone() -> Result<(), Failure> {
    let mut world = World::new(Settings::scripted(33, 3, 2));
    let half_a_node = |name, priority| service(name).memory(4 << 30).priority(priority);
    let batch = world.create(half_a_node("batch", -5).replicas(4).build())?;
    world.wait_for("the nodes are full", SOON, |world| world.running(batch).len() == 4)?;
    let shop = world.create(half_a_node("shop", 5).build())?;
    world
        .wait_for("one has to go", SOON, |world| world.tally.requests.contains_key("make room for a task"))?;
    world.kill_leader();
    world.wait_for("the important one runs", A_WHILE, |world| world.running(shop).len() == 1)?;
    assert_eq!(world.running(batch).len(), 3);
    world.demand(Request::Remove(shop))?;
    world.wait_for("the other is back", A_WHILE, |world| world.running(batch).len() == 4)?;
    world.calm_down();
    world.converge().map(drop)
}
