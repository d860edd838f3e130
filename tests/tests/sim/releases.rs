//! Seeded histories of good and bad releases of a start-first service, while nodes and leaders fail. `SHOAL_SEEDS` runs more.

use manager_core::{
    state::records::releases::Outcome,
    testing::{service, stack},
};
use proto::model::{RolloutOrder, StackSpec};
use std::{collections::BTreeSet, env, time::Duration};
use tests::sim::{Failure, Settings, World, rng::Rng};

const NODES: usize = 4;

#[test]
fn a_service_keeps_serving_and_every_release_ends_whatever_fails() {
    let mut outcomes = BTreeSet::new();
    for seed in 0..env::var("SHOAL_SEEDS").map_or(8, |seeds| seeds.parse().unwrap()) {
        history(seed, &mut outcomes).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
    }
    assert_eq!(outcomes, ["failed", "succeeded", "superseded"].into());
}

fn shop(image: &str, replicas: u32, steps: &[u8]) -> StackSpec {
    let web = service("shop_web")
        .image(image)
        .replicas(replicas)
        .route("shop.test", 8000)
        .order(RolloutOrder::StartFirst);
    let web = web.update(|config| {
        config.canary_steps = steps.to_vec();
        config.canary_interval = steps.first().map(|_| Duration::from_secs(5));
    });
    let mut spec = stack("shop").service(web).service(service("shop_worker").image(image)).build();
    spec.services[0].spec.rollback.order = RolloutOrder::StartFirst;
    spec
}

fn history(seed: u64, outcomes: &mut BTreeSet<&'static str>) -> Result<(), Failure> {
    let (mut world, mut rng) = (World::new(Settings::scripted(seed, 3, NODES)), Rng::new(seed));
    let (replicas, steps) = (1 + rng.place(3) as u32, [&[][..], &[0], &[5, 50]][rng.place(3)]);
    world.run_for(Duration::from_secs(5))?;
    world.release(shop("app:0", replicas, steps), true);
    world.run_for(Duration::from_secs(30))?;
    for step in 1..40 {
        let host = rng.place(NODES);
        match rng.place(12) {
            0..=2 => world.release(shop(&format!("app:{step}"), replicas, steps), true),
            3 | 4 => {
                let bad = ["broken", "flaky", "missing"][rng.place(3)];
                world.release(shop(&format!("{bad}:{step}"), replicas, steps), true);
            }
            5 => world.power_off(host),
            6..=8 => (0..NODES).for_each(|host| world.power_back(host)),
            9 => world.cut_off(host, rng.millis(1000, 30_000)),
            _ => {
                world.kill_leader();
                world.start_managers();
            }
        }
        world.run_for(rng.millis(0, 20_000))?;
        let state = world.state();
        let releases = state.stacks().flat_map(|stack| state.releases(stack.id));
        outcomes.extend(releases.filter_map(|it| it.progress.end.as_ref()).map(
            |(_, outcome)| match outcome {
                Outcome::Succeeded => "succeeded",
                Outcome::Failed(_) => "failed",
                Outcome::Superseded => "superseded",
            },
        ));
    }
    (0..NODES).for_each(|host| world.power_back(host));
    world.calm_down();
    world.converge().map(drop)
}
