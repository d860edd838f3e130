//! Jobs on a schedule in a simulated cluster whose leaders die: each time has its run, and none has two. Random histories have many
//! more of them.

use manager_core::testing::service;
use proto::model::{CronOutcome, Overlap, Schedule, ServiceId, Timestamp};
use std::{collections::BTreeSet, time::Duration};
use tests::sim::{Failure, Settings, World};

/// The times whose runs were begun.
fn begun(world: &World, id: ServiceId) -> Vec<Timestamp> {
    let service = world.service(id);
    let runs = service.cron.iter().flat_map(|cron| &cron.runs);
    runs.filter(|run| matches!(run.outcome, CronOutcome::Begun(_))).filter_map(|run| run.due).collect()
}

#[test]
fn each_time_of_a_schedule_has_one_run_though_leaders_die() -> Result<(), Failure> {
    for seed in 1..=5 {
        let mut world = World::new(Settings::scripted(seed, 3, 2));
        let job = service("report").image("job:1").job(1, 1).at("*/20 * * * * *");
        let job = job.scheduled(|schedule| (schedule.overlap, schedule.history) = (Overlap::Replace, 100));
        let id = world.create(job.build())?;
        for nth in 0..6 {
            // At another moment between two times in each round.
            world.run_for(Duration::from_millis(17_000 + 3_100 * nth))?;
            world.kill_leader();
            world.run_for(Duration::from_secs(8))?;
            world.start_managers();
        }
        world.run_for(Duration::from_secs(30))?;
        let times = begun(&world, id);
        let steps: Vec<i64> = times.windows(2).map(|pair| pair[1].0 - pair[0].0).collect();
        assert!(steps.len() >= 7 && steps.iter().all(|&step| step == 20_000), "seed {seed}: {steps:?}");
    }
    Ok(())
}

#[test]
fn a_time_of_day_comes_once_when_clocks_are_put_forward_or_back_though_leaders_die() -> Result<(), Failure> {
    let mut seasons = BTreeSet::new();
    for seed in 1..=6 {
        // It begins some minutes before one or the other.
        let mut world = World::new(Settings::scripted(seed, 3, 2));
        let is_spring = world.wall_of(0) < Timestamp(1_720_000_000_000);
        seasons.insert(is_spring);
        let mut jobs = Vec::new();
        for (name, time) in [("two", "0 2 * * *"), ("half-past-two", "30 2 * * *")] {
            let job = service(name).image("job:1").job(1, 1).at(time);
            let in_berlin =
                |schedule: &mut Schedule| schedule.zone = "Europe/Berlin".parse().expect("it is a zone");
            jobs.push(world.create(job.scheduled(in_berlin).build())?);
        }
        for _ in 0..8 {
            world.run_for(Duration::from_secs(20))?;
            world.kill_leader();
            world.run_for(Duration::from_secs(5))?;
            world.start_managers();
        }
        // In autumn it is half past two for the second time meanwhile.
        world.run_for(Duration::from_secs(35 * 60))?;
        // Neither exists in spring, and both have been when clocks are put back.
        let expected = if is_spring { vec![Timestamp(1_711_846_800_000)] } else { Vec::new() };
        for job in jobs {
            assert_eq!(begun(&world, job), expected, "seed {seed}");
        }
    }
    assert_eq!(seasons.len(), 2, "all seeds have the same change");
    Ok(())
}
