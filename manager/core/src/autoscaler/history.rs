//! From wishes to a number that is steady: windows, and limits of how fast it changes.

use proto::model::{Autoscale, ScalingPace, ScalingStep, StepChoice, StepSize, Timestamp};
use std::{collections::VecDeque, time::Duration};

/// What was wished for and done of late.
#[derive(Debug, Clone)]
pub struct History {
    wishes: VecDeque<(Timestamp, u32)>,
    /// By how many tasks the number grew or fell.
    changes: VecDeque<(Timestamp, i64)>,
    last: u32,
}

impl History {
    /// Begins with the present number as the only wish.
    pub fn new(current: u32, now: Timestamp) -> Self {
        Self { wishes: [(now, current)].into(), changes: VecDeque::new(), last: current }
    }

    /// The number that a wish leads to now, and what holds it back, if anything does.
    pub(super) fn steady(
        &mut self,
        bounds: &Autoscale,
        current: u32,
        wanted: u32,
        now: Timestamp,
    ) -> (u32, Option<String>) {
        if current != self.last {
            self.changes.push_back((now, i64::from(current) - i64::from(self.last)));
            self.last = current;
        }
        let periods = bounds.up.steps.iter().chain(bounds.down.steps.iter()).map(|step| step.period);
        let longest = periods.max().unwrap_or_default();
        self.changes.retain(|&(at, _)| is_within(at, longest, now));
        let longest = bounds.up.window.max(bounds.down.window);
        self.wishes.retain(|&(at, _)| is_within(at, longest, now));
        let within = |window| {
            self.wishes.iter().filter(move |(at, _)| is_within(*at, window, now)).map(|&(_, wish)| wish)
        };
        let (least, most) = (
            within(bounds.up.window).fold(wanted, u32::min),
            within(bounds.down.window).fold(wanted, u32::max),
        );
        self.wishes.push_back((now, wanted));
        let steady = bounds.bounded(current.max(least).min(most));
        let pace = if steady > current { &bounds.up } else { &bounds.down };
        // Bounds that have changed are kept at once, whatever the pace.
        let replicas = bounds.bounded(self.paced(pace, current, steady, now));
        let held_by = match (steady == wanted, replicas == steady) {
            (true, true) => None,
            (false, _) if wanted > current => {
                let window = bounds.up.window;
                Some(format!("scaling up waits until the load has stayed high for {window:?}"))
            }
            (false, _) => {
                let window = bounds.down.window;
                Some(format!("scaling down waits until the load has stayed low for {window:?}"))
            }
            (true, false) if !pace.steps.is_empty() => Some(format!("scaling to {steady} in steps")),
            (true, false) if steady > current => Some("scaling up is disabled by up-step=0".to_owned()),
            (true, false) => Some("scaling down is disabled by down-step=0".to_owned()),
        };
        (replicas, held_by)
    }

    /// As far as the steps of a pace let the number go.
    fn paced(&self, pace: &ScalingPace, current: u32, wanted: u32, now: Timestamp) -> u32 {
        let grows = wanted > current;
        let reached = pace.steps.iter().map(|step| self.reached(step, current, grows, now));
        let furthest = match (pace.counts, grows) {
            (StepChoice::Largest, true) | (StepChoice::Smallest, false) => reached.max(),
            (StepChoice::Largest, false) | (StepChoice::Smallest, true) => reached.min(),
        };
        let furthest = furthest.unwrap_or(current);
        if grows { wanted.min(furthest) } else { wanted.max(furthest) }
    }

    /// The number that a step leads to from the one at the begin of its period.
    fn reached(&self, step: &ScalingStep, current: u32, grows: bool, now: Timestamp) -> u32 {
        let since = self.changes.iter().filter(|(at, _)| is_within(*at, step.period, now));
        let before = i64::from(current) - since.map(|(_, by)| by).sum::<i64>();
        let before = u32::try_from(before.max(0)).unwrap_or(u32::MAX);
        let by = match step.size {
            StepSize::Tasks(tasks) => tasks,
            // Rounded up, so that a small share is one task at least.
            StepSize::Percent(percent) => {
                let share = (u64::from(before) * u64::from(percent)).div_ceil(100);
                u32::try_from(share).unwrap_or(u32::MAX)
            }
        };
        if grows { before.saturating_add(by).max(current) } else { before.saturating_sub(by).min(current) }
    }
}

/// Whether something was within the last `window`. What lies ahead was written before the clock was set back.
fn is_within(at: Timestamp, window: Duration, now: Timestamp) -> bool {
    at <= now && now.since(at) < window
}
