//! Seeded histories of a stack's releases, snapshots, restores and moves, while nodes and leaders fail. `SHOAL_SEEDS` runs more.

use manager_core::{
    state::records::backups::OperationId,
    testing::{service, stack},
};
use proto::{
    model::{ServiceId, StackCondition, StackSpec},
    wire::{start_stack_operation_request as on_stack, start_volume_operation_request as on_volume},
};
use std::{collections::BTreeMap, env, time::Duration};
use tests::sim::{Failure, Settings, World, requests::Request, rng::Rng};

const NODES: usize = 4;
const VOLUMES: [&str; 3] = ["shop_rows", "shop_journal", "shop_uploads"];
const SOON: Duration = Duration::from_secs(120);

/// The operations that have finished, each with its kind and outcome.
type Outcomes = BTreeMap<OperationId, String>;

#[test]
fn releases_snapshots_restores_and_moves_keep_the_data_whatever_fails() {
    let (mut outcomes, mut expirations) = (Outcomes::new(), 0);
    for seed in 0..env::var("SHOAL_SEEDS").map_or(6, |seeds| seeds.parse().unwrap()) {
        expirations +=
            history(seed, &mut outcomes).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
    }
    for kind in ["stack snapshot", "stack restore", "volume snapshot", "volume restore", "volume move"] {
        assert!(outcomes.values().any(|it| it == kind), "no {kind} has succeeded");
    }
    assert!(outcomes.values().any(|it| it == "failure") && expirations > 0);
}

fn shop(version: usize) -> StackSpec {
    let image = format!("app:{}", 1 + version % 3);
    let db = service("shop_db").image(&image).volume(VOLUMES[0]).volume(VOLUMES[1]);
    let mut spec = stack("shop")
        .service(service("shop_web").image(&image).volume(VOLUMES[2]))
        .after("shop_db", StackCondition::Started)
        .service(db)
        .build();
    spec.services[1].spec.task.container.mounts[1].target = "/journal".into();
    spec
}

fn restore_stack() -> on_stack::Kind {
    on_stack::Kind::Restore(on_stack::Restore::default())
}

/// Returns how often snapshots expired.
fn history(seed: u64, outcomes: &mut Outcomes) -> Result<usize, Failure> {
    let (mut world, mut rng) = (World::new(Settings::scripted(seed, 3, NODES)), Rng::new(seed));
    world.start_backups();
    world.run_for(Duration::from_secs(5))?;
    world.release(shop(0), false);
    world.wait_for("the stack runs", SOON, runs)?;
    for volume in VOLUMES {
        let stops = volume == VOLUMES[2] && seed.is_multiple_of(2);
        world.set_backup_policy(
            volume,
            if stops { "@monthly,keep=90d,mode=stop" } else { "@every 15s,keep=15s" },
        );
    }
    world.run_for(Duration::from_secs(1))?;
    assert_eq!(world.state().backups().policies.len(), VOLUMES.len());
    for step in 0..60 {
        let (host, volume) = (rng.place(NODES), VOLUMES[rng.place(VOLUMES.len())]);
        match rng.place(16) {
            0 => world.release(shop(step), false),
            1 => world.operate_on_stack("shop", on_stack::Kind::Snapshot(on_stack::Snapshot {})),
            2..=4 => world.operate_on_stack("shop", restore_stack()),
            5 => world.operate_on_stack(
                "shop",
                on_stack::Kind::Restore(on_stack::Restore { undo: true, ..Default::default() }),
            ),
            6 => world.operate_on_volume(
                volume,
                on_volume::Kind::Restore(on_volume::Restore { may_leave_node: true, ..Default::default() }),
            ),
            7 | 8 => world.operate_on_volume(volume, on_volume::Kind::Relocate(on_volume::Move::default())),
            9 => world.power_off(host),
            10..=12 => (0..NODES).for_each(|host| world.power_back(host)),
            13 => world.cut_off(host, rng.millis(1000, 30_000)),
            _ => {
                world.kill_leader();
                world.start_managers();
            }
        }
        world.run_for(rng.millis(0, 5000))?;
        for operation in world.state().backups().operations.values().filter(|it| it.is_finished()) {
            let scope = if operation.stack.is_some() { "stack" } else { "volume" };
            let outcome = if operation.error.is_some() {
                "failure".into()
            } else {
                format!("{scope} {}", operation.kind.name())
            };
            outcomes.insert(operation.id, outcome);
        }
    }
    (0..NODES).for_each(|host| world.power_back(host));
    world.calm_down();
    world.wait_for("the stack runs again", 5 * SOON, |world| runs(world) && is_idle(world))?;
    lose_the_database(&mut world)?;
    world.converge()?;
    Ok(world.tally.requests.get("expire snapshots").copied().unwrap_or(0))
}

/// Removes the database's node for good. One restore must bring the stack back.
fn lose_the_database(world: &mut World) -> Result<(), Failure> {
    insist(world, on_stack::Kind::Snapshot(on_stack::Snapshot {}))?;
    world.wait_for("the snapshot has finished", SOON, |world| runs(world) && is_idle(world))?;
    let task = world.running(id(world, "shop_db").expect("the stack runs")).remove(0);
    world.power_off(world.host_of(&task));
    world.demand(Request::RemoveNode(task.node.expect("a running task has a node")))?;
    insist(world, restore_stack())?;
    world.wait_for("the stack runs without that node", SOON, |world| {
        runs(world) && world.running(task.service)[0].node != task.node
    })
}

/// Repeats a request until it is accepted, as the API does for one that is stale.
fn insist(world: &mut World, kind: on_stack::Kind) -> Result<(), Failure> {
    for _ in 0..20 {
        world.operate_on_stack("shop", kind.clone());
        world.run_for(Duration::from_millis(200))?;
        if world.state().backups().active().any(|it| !it.is_scheduled) {
            return Ok(());
        }
    }
    world.wait_for("the request is accepted", Duration::ZERO, |_| false)
}

fn id(world: &World, service: &str) -> Option<ServiceId> {
    world.state().service_named(&service.parse().ok()?).map(|it| it.id)
}

fn runs(world: &World) -> bool {
    ["shop_db", "shop_web"].iter().all(|name| id(world, name).is_some_and(|id| world.running(id).len() == 1))
}

fn is_idle(world: &World) -> bool {
    world.state().backups().active().all(|it| it.is_scheduled && !it.kind.stops_tasks())
}
