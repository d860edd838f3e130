//! Turns samples of the kernel's counters into a record for each minute, and into the sustained CPU and memory usage.

use super::{
    millis, percent,
    record::{Record, Requests, RouteKey, Usage},
};
use crate::agent::Now;
use proto::model::{ServiceId, TaskId, load::RESOLUTION_MS};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

/// How long usage must stay high to count as sustained.
const SUSTAINED_FOR: Duration = Duration::from_secs(15 * 60);
/// The shortest interval that counts for sustained usage. Queries take extra samples, which must not end an alert.
const INTERVAL_MIN: Duration = Duration::from_secs(25);
/// The interval between scheduled samples.
const PERIOD_MS: i64 = RESOLUTION_MS / 2;

/// Returns the time until the next sample. One is due a second before each minute ends, so that load is recorded in the minute
/// in which it occurred.
pub fn until_next_sample(unix_ms: i64) -> Duration {
    Duration::from_millis((PERIOD_MS - unix_ms.saturating_add(1000).rem_euclid(PERIOD_MS)).unsigned_abs())
}

/// The counters of the machine.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Machine {
    /// The number of CPUs.
    pub cpus: u64,
    /// The time in which they were busy, in the unit of `total_ticks`.
    pub busy_ticks: u64,
    /// Their total time.
    pub total_ticks: u64,
    /// The memory that is not available.
    pub memory_bytes: u64,
    /// The total memory.
    pub memory_total_bytes: u64,
}

impl Machine {
    /// Returns the busy and the total ticks since an earlier sample.
    fn ticks_since(self, before: Self) -> (u64, u64) {
        let total = self.total_ticks.saturating_sub(before.total_ticks);
        (self.busy_ticks.saturating_sub(before.busy_ticks).min(total), total)
    }
}

/// The counters of a node at one instant.
#[derive(Debug, Default)]
pub struct Sample {
    /// Those of the machine.
    pub machine: Machine,
    /// The usage of the data directory's file system.
    pub disk_bytes: u64,
    /// The running tasks, with their CPU time since they started.
    pub tasks: Vec<(TaskId, ServiceId, Usage)>,
    /// The responses since the previous sample.
    pub routes: BTreeMap<RouteKey, Requests>,
}

/// Shares of the machine's capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Utilization {
    /// Of all CPUs.
    pub cpu_percent: u32,
    /// Of its memory.
    pub memory_percent: u32,
}

/// The previous sample and the current minute.
#[derive(Debug, Default)]
pub struct Meter {
    previous: Option<(Duration, Machine)>,
    task_cpu_ms: BTreeMap<TaskId, u64>,
    current: Option<Record>,
    /// The intervals between recent samples, with their starts, oldest first.
    recent: VecDeque<(Duration, Utilization)>,
    /// The sample that starts the next of these intervals.
    interval_start: Option<(Duration, Machine)>,
}

impl Meter {
    /// Adds a sample. Returns the previous minute's record if this one starts another.
    pub fn observe(&mut self, now: Now, sample: Sample) -> Option<Record> {
        let at = now.wall.0 - now.wall.0.rem_euclid(RESOLUTION_MS);
        let finished = self.current.take_if(|record| record.at != at);
        let services = self.service_usage(&sample.tasks);
        let (span_ms, node) = self.machine_usage(now.elapsed, sample.machine);
        self.record_utilization(now.elapsed, sample.machine);
        let record = self.current.get_or_insert_with(|| Record { at, ..Record::default() });
        record.span_ms += span_ms;
        record.node.merge(node);
        record.disk_bytes = record.disk_bytes.max(sample.disk_bytes);
        for (service, usage) in services {
            record.services.entry(service).or_default().merge(usage);
        }
        for (route, requests) in sample.routes {
            record.routes.entry(route).or_default().merge(&requests);
        }
        finished
    }

    /// Returns the monotonic time of the last sample.
    pub fn sampled_at(&self) -> Option<Duration> {
        self.previous.map(|(at, _)| at)
    }

    /// Returns the partial record of the current minute.
    pub fn current(&self) -> Option<&Record> {
        self.current.as_ref()
    }

    /// Takes that record, to store it before the daemon stops.
    pub fn finish(&mut self) -> Option<Record> {
        self.current.take()
    }

    /// Returns the lowest usage of the last 15 minutes, once samples cover them.
    pub fn sustained(&self) -> Option<Utilization> {
        let covered = self.sampled_at()?.saturating_sub(self.recent.front()?.0);
        let cpu_percent = self.recent.iter().map(|(_, it)| it.cpu_percent).min()?;
        let memory_percent = self.recent.iter().map(|(_, it)| it.memory_percent).min()?;
        (covered >= SUSTAINED_FOR).then_some(Utilization { cpu_percent, memory_percent })
    }

    fn service_usage(&mut self, tasks: &[(TaskId, ServiceId, Usage)]) -> BTreeMap<ServiceId, Usage> {
        let mut services = BTreeMap::<ServiceId, Usage>::new();
        for (task, service, usage) in tasks {
            let sum = services.entry(*service).or_default();
            sum.memory_bytes += usage.memory_bytes;
            // The tasks of the first sample used their CPU time under a previous daemon.
            if self.previous.is_some() {
                sum.cpu_ms += usage.cpu_ms.saturating_sub(self.task_cpu_ms.get(task).copied().unwrap_or(0));
            }
        }
        self.task_cpu_ms = tasks.iter().map(|(task, _, usage)| (*task, usage.cpu_ms)).collect();
        services
    }

    fn record_utilization(&mut self, now: Duration, machine: Machine) {
        let (since, before) = *self.interval_start.get_or_insert((now, machine));
        if now < since + INTERVAL_MIN {
            return;
        }
        self.interval_start = Some((now, machine));
        let (busy, total) = machine.ticks_since(before);
        let memory_percent = percent(machine.memory_bytes, machine.memory_total_bytes);
        self.recent.push_back((since, Utilization { cpu_percent: percent(busy, total), memory_percent }));
        while self.recent.get(1).is_some_and(|(start, _)| *start + SUSTAINED_FOR <= now) {
            self.recent.pop_front();
        }
    }

    /// Returns the milliseconds since the previous sample, and the usage in them.
    fn machine_usage(&mut self, now: Duration, machine: Machine) -> (u64, Usage) {
        let memory_bytes = machine.memory_bytes;
        let Some((since, before)) = self.previous.replace((now, machine)) else {
            return (0, Usage { cpu_ms: 0, memory_bytes });
        };
        let (busy, total) = machine.ticks_since(before);
        let span_ms = millis(now.saturating_sub(since));
        let cpu_ms = busy.saturating_mul(span_ms * machine.cpus).checked_div(total).unwrap_or(0);
        (span_ms, Usage { cpu_ms, memory_bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::Timestamp;

    const WEB: ServiceId = ServiceId::from_bits(1);

    /// Samples a machine with two CPUs that are 75% busy, and tasks with these CPU times.
    fn observe(meter: &mut Meter, second: u32, available_kb: u32, tasks: &[u64]) -> Option<Record> {
        let machine = Machine {
            cpus: 2,
            busy_ticks: u64::from(second) * 150,
            total_ticks: u64::from(second) * 200,
            memory_bytes: (100 - u64::from(available_kb)) << 10,
            memory_total_bytes: 100 << 10,
        };
        let task = |(id, cpu_ms)| (TaskId::from_bits(id), WEB, Usage { cpu_ms, memory_bytes: 10 });
        let sample = Sample {
            machine,
            tasks: (0..).zip(tasks.iter().copied()).map(task).collect(),
            ..Sample::default()
        };
        let elapsed = Duration::from_secs(second.into());
        meter.observe(Now { wall: Timestamp(i64::from(second) * 1000), elapsed }, sample)
    }

    #[test]
    fn a_minute_has_the_cpu_time_since_the_first_sample_and_the_peak_memory() {
        let mut meter = Meter::default();
        assert_eq!(observe(&mut meter, 9, 50, &[90_000]), None);
        assert_eq!(observe(&mut meter, 29, 20, &[90_100, 5]), None);
        assert_eq!(observe(&mut meter, 59, 50, &[90_200]), None);
        let expected = Record {
            span_ms: 50_000,
            node: Usage { cpu_ms: 75_000, memory_bytes: 80 << 10 },
            services: [(WEB, Usage { cpu_ms: 205, memory_bytes: 20 })].into(),
            ..Record::default()
        };
        assert_eq!(observe(&mut meter, 89, 50, &[]), Some(expected));
    }

    #[test]
    fn sustained_usage_is_the_lowest_of_15_minutes() {
        let (mut meter, mut found) = (Meter::default(), Vec::new());
        for minute in 0..=16 {
            observe(&mut meter, minute * 60, if minute == 1 { 60 } else { 5 }, &[]);
            // The extra sample of a query, before the next tick of the kernel.
            observe(&mut meter, minute * 60, 5, &[]);
            found.push(meter.sustained().map(|it| (it.cpu_percent, it.memory_percent)));
        }
        assert_eq!(found[14..], [None, Some((75, 40)), Some((75, 95))]);
    }

    #[test]
    fn a_sample_is_due_just_before_each_minute_ends() {
        assert_eq!([0, 29_000, 58_000].map(|at| until_next_sample(at).as_secs()), [29, 30, 1]);
    }
}
