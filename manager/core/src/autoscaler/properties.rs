//! What holds of the rule for every load and all bounds.

use super::{History, Reading, decide, recommendation};
use proptest::prelude::*;
use proto::model::{Autoscale, ScalingPace, ScalingStep, StepChoice, StepSize, Timestamp};
use std::{ops::Range, time::Duration};

/// How often is decided.
const STEP: Duration = Duration::from_secs(3);

/// Windows and steps of up to half a minute.
fn pace(steps: Range<usize>) -> impl Strategy<Value = ScalingPace> {
    let size = prop_oneof![(1..6u32).prop_map(StepSize::Tasks), (1..200u32).prop_map(StepSize::Percent)];
    let step = (size, 1..30u64)
        .prop_map(|(size, seconds)| ScalingStep { size, period: Duration::from_secs(seconds) });
    let counts = prop_oneof![Just(StepChoice::Largest), Just(StepChoice::Smallest)];
    (0..30u64, proptest::collection::vec(step, steps), counts).prop_map(|(seconds, steps, counts)| {
        ScalingPace { window: Duration::from_secs(seconds), steps: steps.into(), counts }
    })
}

/// Bounds with so many steps each way.
fn bounds(steps: Range<usize>) -> impl Strategy<Value = Autoscale> {
    (1..20u32, 0..40u32, 1..200u32, 0..30u32, pace(steps.clone()), pace(steps)).prop_map(
        |(min, more, target, tolerance, up, down)| Autoscale {
            cpu: Some(target),
            tolerance,
            up,
            down,
            ..Autoscale::between(min, min + more)
        },
    )
}

/// The numbers that come one after the other, where `load` tells what each of so many tasks uses at a step.
fn run(bounds: &Autoscale, first: u32, steps: u32, load: impl Fn(u32, u32) -> Vec<Reading>) -> Vec<u32> {
    let mut now = Timestamp(1_000_000);
    let mut current = bounds.bounded(first);
    let mut history = History::new(current, now);
    let mut numbers = vec![current];
    for step in 0..steps {
        now = now + STEP;
        let target = (bounds.cpu.unwrap_or(1), bounds.tolerance);
        let wish = recommendation::by_share("cpu", current, target, &load(step, current));
        current = decide(bounds, current, vec![wish], &mut history, now).replicas;
        numbers.push(current);
    }
    numbers
}

/// Whether the steps of a pace let the number change as it did after the `at`th one.
fn keeps_pace(bounds: &Autoscale, numbers: &[u32], at: usize) -> bool {
    let (now, next) = (numbers[at], numbers[at + 1]);
    let pace = if next > now { &bounds.up } else { &bounds.down };
    let allows = |step: &ScalingStep| {
        let looks = step.period.as_secs().div_ceil(STEP.as_secs()) as usize;
        let first = numbers[at.saturating_sub(looks)];
        let by = match step.size {
            StepSize::Tasks(tasks) => tasks,
            StepSize::Percent(percent) => (first * percent).div_ceil(100),
        };
        if next > now { next <= first + by } else { next + by >= first }
    };
    next == now
        || match pace.counts {
            StepChoice::Largest => pace.steps.iter().any(allows),
            StepChoice::Smallest => !pace.steps.is_empty() && pace.steps.iter().all(allows),
        }
}

proptest! {
    /// The work is shared among the tasks, and each has some for itself alone. Each step may take a window.
    #[test]
    fn on_a_steady_load_the_number_goes_one_way_and_comes_to_rest(
        bounds in bounds(1..4), first in 1..60u32, shared in 0..5000u32, own in 0..100u32
    ) {
        let each = |tasks: u32| f64::from(shared) / f64::from(tasks) + f64::from(own);
        let numbers = run(&bounds, first, 800, |_, tasks| vec![Reading::Used(each(tasks)); tasks as usize]);
        let (grows, falls) = (numbers.is_sorted(), numbers.iter().rev().is_sorted());
        prop_assert!(grows || falls, "{numbers:?}");
        let last = numbers[numbers.len() - 1];
        prop_assert!(numbers[numbers.len() - 50..].iter().all(|number| *number == last), "{numbers:?}");
        // Where it rests no task has too much to do, unless no more are allowed.
        let most = f64::from(bounds.cpu.unwrap_or(1)) * (1.0 + f64::from(bounds.tolerance) / 100.0);
        prop_assert!(last == bounds.max || each(last) <= most * 1.001, "{} of {most}: {numbers:?}", each(last));
    }

    #[test]
    fn whatever_is_measured_the_number_stays_within_its_bounds_and_its_pace(
        bounds in bounds(0..4),
        first in 0..90u32,
        loads in proptest::collection::vec((0..1000u32, 0..4usize, 0..4usize), 1..60),
    ) {
        let numbers = run(&bounds, first, 100, |step, tasks| {
            let (each, unready, silent) = loads[step as usize % loads.len()];
            let mut readings = vec![Reading::Used(each.into()); tasks as usize];
            readings.iter_mut().take(unready).for_each(|reading| *reading = Reading::NotYet);
            readings.iter_mut().rev().take(silent).for_each(|reading| *reading = Reading::Silent);
            readings
        });
        prop_assert!(numbers.iter().all(|number| (bounds.min..=bounds.max).contains(number)), "{numbers:?}");
        for at in 0..numbers.len() - 1 {
            prop_assert!(keeps_pace(&bounds, &numbers, at), "after {at}: {numbers:?}");
        }
    }

    #[test]
    fn fewer_tasks_are_never_wished_for_because_a_node_is_silent(
        current in 1..20usize, each in 0..100u32, target in 1..100u32, silent in 1..20usize
    ) {
        let silent = silent.min(current);
        let all = vec![Reading::Used(each.into()); current];
        let mut some = all.clone();
        some.iter_mut().take(silent).for_each(|reading| *reading = Reading::Silent);
        let wished = |readings: &[Reading]| recommendation::by_share("cpu", current as u32, (target, 10), readings).replicas;
        let (known, guessed) = (wished(&all).unwrap_or(0) as usize, wished(&some).map(|number| number as usize));
        // Between what is wished for when all is known and the present number.
        let range = known.min(current)..=known.max(current);
        prop_assert!(guessed.is_none_or(|guessed| range.contains(&guessed)), "{guessed:?} not in {range:?}");
    }
}
