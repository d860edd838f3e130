//! Seeded histories of an owner and its followers, checked by the invariant `followers_stay_with_their_owners`.

use manager_core::testing::service;
use proto::model::{Availability, Hook, RolloutOrder, ServiceMode};
use std::time::Duration;
use tests::sim::{Failure, Settings, World, rng::Rng};

const NODES: usize = 3;

#[test]
fn no_follower_runs_without_its_owner_while_services_nodes_and_leaders_change() -> Result<(), Failure> {
    (0..8).try_for_each(history)
}

fn history(seed: u64) -> Result<(), Failure> {
    let (mut world, mut rng) = (World::new(Settings::scripted(seed, 3, NODES)), Rng::new(seed));
    let order = [RolloutOrder::StopFirst, RolloutOrder::StartFirst][rng.place(2)];
    let owner = world.create(service("vpn").replicas(2).order(order).build())?;
    let mut hooked = service("agent").joins("vpn").build();
    hooked.task.container.post_start = vec![Hook { command: vec!["true".into()], ..Hook::default() }];
    hooked.task.container.pre_stop = hooked.task.container.post_start.clone();
    let services = [owner, world.create(service("app").joins("vpn").build())?, world.create(hooked)?];
    world.wait_for("all nodes joined", Duration::from_secs(60), |world| {
        world.state().nodes().count() == NODES
    })?;
    for _ in 0..30 {
        let (host, id) = (rng.place(NODES), services[rng.place(services.len())]);
        match rng.place(12) {
            0 => {
                let replicas = rng.place(4) as u32 + 1;
                world.update(owner, |spec| spec.mode = ServiceMode::Replicated { replicas })?;
            }
            1 | 2 => world.update(id, |spec| spec.task.force_update += 1)?,
            3 | 4 => world
                .running(id)
                .iter()
                .take(1)
                .for_each(|task| world.fail_container(world.host_of(task), task.id)),
            5 => world.set_availability(host, Availability::Drain)?,
            6 => world.set_availability(host, Availability::Active)?,
            7 => world.power_off(host),
            8 => world.power_back(host),
            9 => world.cut_off(host, rng.millis(1000, 30_000)),
            10 => {
                world.kill_agent(host);
                world.start_agent(host);
            }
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
    world.converge().map(drop)
}
