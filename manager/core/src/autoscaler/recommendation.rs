//! Replica recommendation for one metric: the number of tasks at which each would meet the metric's target.

/// What is known of one task's use.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Reading {
    /// The percentage that it uses of what is meant for it.
    Used(f64),
    /// It does not serve yet, or has only begun to: it is taken to use nothing where more tasks are wished for, and left out
    /// otherwise.
    NotYet,
    /// It serves, and its node says nothing: it is taken to use nothing where more tasks are wished for, and all that it may
    /// where fewer are.
    Silent,
}

/// A figure's wish.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recommendation {
    /// How many tasks; `None` if nothing is known.
    pub replicas: Option<u32>,
    /// Whether there is work, so that a service that may be idle is not.
    pub has_work: bool,
    /// Why, for people.
    pub words: String,
}

impl Recommendation {
    pub(super) fn unknown(words: String) -> Self {
        Self { replicas: None, has_work: false, words }
    }
}

/// What is wished for by the shares that tasks use of what is meant for them; target and tolerance are percentages.
pub(super) fn by_share(
    name: &str,
    current: u32,
    (target, tolerance): (u32, u32),
    readings: &[Reading],
) -> Recommendation {
    let used = readings.iter().filter_map(|reading| match reading {
        Reading::Used(share) => Some(*share),
        Reading::NotYet | Reading::Silent => None,
    });
    let used: Vec<f64> = used.collect();
    if used.is_empty() {
        return Recommendation::unknown(format!("{name}: no data yet"));
    }
    let count = |what: Reading| readings.iter().filter(|reading| **reading == what).count();
    let (not_yet, silent) = (count(Reading::NotYet), count(Reading::Silent));
    let target = f64::from(target);
    let sum: f64 = used.iter().sum();
    let average = sum / used.len() as f64;
    let first = average / target;
    // What is not known is filled in so that it speaks against the change.
    let (filled, tasks) = match first > 1.0 {
        true => (sum, used.len() + silent + not_yet),
        false => (sum + silent as f64 * target.max(100.0), used.len() + silent),
    };
    let ratio = filled / tasks as f64 / target;
    let turned = if first > 1.0 { ratio < 1.0 } else { ratio > 1.0 };
    let replicas = match turned {
        true => current,
        false => scaled(current, ratio, ratio * tasks as f64, tolerance),
    };
    let mut words = format!("{name}: average usage {average:.0}%, target {target:.0}%");
    if silent > 0 {
        words += &format!(", no data for {silent}");
    }
    // Programs do a little now and then also if there is no work.
    let has_work = used.iter().any(|share| share * 10.0 >= target);
    Recommendation { replicas: Some(replicas), has_work, words: wished(words, current, replicas) }
}

/// What is wished for by a value that is to be shared among the tasks.
pub(super) fn by_value(current: u32, (target, tolerance): (f64, u32), value: f64) -> Recommendation {
    if !value.is_finite() {
        return Recommendation::unknown(format!("query: value {value} is not a finite number"));
    }
    let replicas = shared(current, (target, tolerance), value);
    let words = format!("query: {value:.2}, target {target} per task");
    Recommendation {
        replicas: Some(replicas),
        has_work: value > 0.0,
        words: wished(words, current, replicas),
    }
}

/// Returns the recommendation for a metric that is summed over nodes. A node that has not reported is `None`.
pub(super) fn by_sum(
    (name, unit): (&str, &str),
    current: u32,
    (target, tolerance): (f64, u32),
    told: &[Option<f64>],
) -> Recommendation {
    let known: Vec<f64> = told.iter().flatten().copied().collect();
    if known.is_empty() {
        return Recommendation::unknown(format!("{name}: no data yet"));
    }
    let (sum, silent) = (known.iter().sum::<f64>(), told.len() - known.len());
    let wanted = shared(current, (target, tolerance), sum);
    // Those that are not known of might need the tasks that the others do not.
    let replicas = if silent > 0 { wanted.max(current) } else { wanted };
    let mut words = format!("{name}: {sum:.1} {unit}, target {target} per task");
    if silent > 0 {
        words += &format!(", no data from {silent} of {} nodes", told.len());
    }
    Recommendation { replicas: Some(replicas), has_work: sum > 0.0, words: wished(words, current, replicas) }
}

/// What is wished for where no load is looked at: as few tasks as are allowed.
pub(super) fn fewest(current: u32, min: u32) -> Recommendation {
    let words = "no load metric is configured".to_owned();
    Recommendation { replicas: Some(min), has_work: false, words: wished(words, current, min) }
}

/// The number of tasks among which a value is to be shared.
fn shared(current: u32, (target, tolerance): (f64, u32), value: f64) -> u32 {
    let tasks = value.max(0.0) / target;
    scaled(current, tasks / f64::from(current.max(1)), tasks, tolerance)
}

/// The number that is wished for, unless the ratio to the target is within what is tolerated. It never goes against the ratio.
fn scaled(current: u32, ratio: f64, tasks: f64, tolerance: u32) -> u32 {
    if (ratio - 1.0).abs() <= f64::from(tolerance) / 100.0 {
        return current;
    }
    // What a sum of fractions is off must not cost a task. Beyond the range the conversion takes the nearest number.
    let wanted = (tasks - 1e-6).ceil() as u32;
    if ratio > 1.0 { wanted.max(current) } else { wanted.min(current) }
}

fn wished(words: String, current: u32, replicas: u32) -> String {
    match replicas == current {
        true => words,
        false => format!("{words}: {replicas} instead of {current}"),
    }
}
