//! Seeded histories of services that share volumes, checked by the invariants `tasks_find_their_data` and `volumes_have_one_writer`.

use manager_core::testing::service;
use proto::model::{Availability, RolloutOrder, ServiceId};
use std::time::Duration;
use tests::sim::{Failure, Settings, World, requests::Request, rng::Rng};

const NODES: usize = 4;
const VOLUMES: [&str; 3] = ["rows", "uploads", "queue"];

#[test]
fn no_task_starts_without_its_data_while_services_nodes_and_leaders_change() -> Result<(), Failure> {
    (0..12).try_for_each(history)
}

#[test]
fn an_outage_restarts_no_task_that_its_volume_holds_on_the_node() -> Result<(), Failure> {
    let mut world = World::new(Settings::scripted(1, 3, NODES));
    let db = world.create(service("db").volume(VOLUMES[0]).build())?;
    world.wait_for("the task runs", Duration::from_secs(60), |world| world.running(db).len() == 1)?;
    let task = world.running(db).remove(0);
    world.cut_off(world.host_of(&task), Duration::from_secs(30));
    world.run_for(Duration::from_secs(90))?;
    assert_eq!(Vec::from_iter(world.state().tasks_of(db).map(|it| it.id)), [task.id]);
    assert_eq!(world.containers_of(db), 1);
    Ok(())
}

fn history(seed: u64) -> Result<(), Failure> {
    let (mut world, mut rng) = (World::new(Settings::scripted(seed, 3, NODES)), Rng::new(seed));
    let mut services = vec![world.create(service("first").volume(VOLUMES[0]).build())?];
    world.wait_for("all nodes joined", Duration::from_secs(60), |world| {
        world.state().nodes().count() == NODES
    })?;
    for step in 0..30 {
        let (host, place) = (rng.place(NODES), rng.place(services.len()));
        match rng.place(11) {
            0 if services.len() > 1 => world.demand(Request::Remove(services.swap_remove(place)))?,
            0..=2 => {
                let volume = VOLUMES[rng.place(VOLUMES.len())];
                let order = [RolloutOrder::StopFirst, RolloutOrder::StartFirst][rng.place(2)];
                let app = service(&format!("app-{step}")).volume(volume).order(order);
                services.push(world.create(app.build())?);
            }
            3 => world.update(services[place], |spec| spec.task.force_update += 1)?,
            4 => world.set_availability(host, Availability::Drain)?,
            5 => world.set_availability(host, Availability::Active)?,
            6 => world.power_off(host),
            7 => world.power_back(host),
            8 | 9 => world.cut_off(host, rng.millis(1000, 30_000)),
            _ => {
                world.kill_leader();
                world.start_managers();
            }
        }
        world.run_for(rng.millis(0, 8000))?;
    }
    for host in 0..NODES {
        world.set_availability(host, Availability::Active)?;
        world.power_back(host);
    }
    world.calm_down();
    world.converge()?;
    assert!(services.iter().all(|&service| world.running(service).len() == 1), "seed {seed}");
    remove_node_of(&mut world, services[0])
}

fn remove_node_of(world: &mut World, service: ServiceId) -> Result<(), Failure> {
    let task = world.running(service).remove(0);
    world.power_off(world.host_of(&task));
    world.demand(Request::RemoveNode(task.node.expect("a running task has a node")))?;
    world.wait_for("the task waits for its lost volume", Duration::from_secs(90), |world| {
        world
            .state()
            .tasks_of(service)
            .any(|task| task.is_runnable() && task.status.message.contains("the node was removed"))
    })
}
