//! Seeded histories of services that share volumes, checked by the invariants `tasks_find_their_data` and `volumes_have_one_writer`.

use manager_core::{requests::node::check_volumes, testing::service};
use proto::model::{Availability, RolloutOrder, ServiceId, ServiceSpec};
use std::time::Duration;
use tests::sim::{Failure, Settings, World, requests::Request, rng::Rng};

const NODES: usize = 4;
const VOLUMES: [&str; 3] = ["rows", "uploads", "queue"];

#[test]
fn no_task_starts_without_its_data_while_services_nodes_and_leaders_change() -> Result<(), Failure> {
    (0..std::env::var("SHOAL_SEEDS").map_or(12, |seeds| seeds.parse().unwrap())).try_for_each(history)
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
    world.create(service("first").of_stack("shop").volume(VOLUMES[0]).build())?;
    world.wait_for("all nodes joined", Duration::from_secs(60), |world| {
        world.state().nodes().count() == NODES
    })?;
    for step in 0..40 {
        let services = services(&world);
        let (host, chosen) = (rng.place(NODES), world.service(services[rng.place(services.len())]));
        match rng.place(14) {
            0 if services.len() > 1 => world.demand(Request::Remove(chosen.id))?,
            0..=3 => {
                let app = any_writer(&format!("app-{step}"), &mut rng);
                world.attempt(Request::Create(ServiceId::from_bits(1 + step), Box::new(app)))?;
            }
            4..=6 => {
                let mut new = any_writer(chosen.spec.name.as_str(), &mut rng);
                new.labels.clone_from(&chosen.spec.labels);
                new.task.container.mounts.clone_from(&chosen.spec.task.container.mounts);
                new.task.force_update = chosen.spec.task.force_update + 1;
                world.attempt(Request::Update(chosen.id, Box::new(new), chosen.version))?;
            }
            7 => world.set_availability(host, Availability::Drain)?,
            8 => world.set_availability(host, Availability::Active)?,
            9 => world.power_off(host),
            10 => world.power_back(host),
            11 | 12 => world.cut_off(host, rng.millis(1000, 30_000)),
            _ => {
                world.kill_leader();
                world.start_managers();
            }
        }
        world.run_for(rng.millis(0, 8000))?;
        assert_no_data_can_be_abandoned(&world, seed);
    }
    for host in 0..NODES {
        world.set_availability(host, Availability::Active)?;
        world.power_back(host);
    }
    world.calm_down();
    world.converge()?;
    for service in services(&world) {
        assert_eq!(
            Some(world.running(service).len() as u32),
            world.service(service).replicas(),
            "seed {seed}"
        );
    }
    let first = services(&world)[0];
    remove_node_of(&mut world, first)
}

fn services(world: &World) -> Vec<ServiceId> {
    world.state().services().filter(|it| !it.removing).map(|it| it.id).collect()
}

/// Returns a service that the managers may have to reject, because of its owner or its placement.
fn any_writer(name: &str, rng: &mut Rng) -> ServiceSpec {
    let order = [RolloutOrder::StopFirst, RolloutOrder::StartFirst][rng.place(2)];
    let app = service(name).volume(VOLUMES[rng.place(VOLUMES.len())]).order(order);
    let app = app.replicas(1 + rng.place(3) as u32).of_stack(["shop", "shop", "blog"][rng.place(3)]);
    if rng.chance(20) { app.replicas(2).max_per_node(1) } else { app }.build()
}

/// A node on which a service has run cannot leave or be removed without force.
fn assert_no_data_can_be_abandoned(world: &World, seed: u64) {
    let tasks = services(world).into_iter().flat_map(|service| world.running(service));
    for node in tasks.filter_map(|task| task.node) {
        assert!(check_volumes(world.state(), node).is_err(), "seed {seed}");
    }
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
