//! The results of the health rules, and the state of services and jobs, on the leader.

use super::registry::{Metrics, labels};
use health::{Observed, Status, service_name, stack_of};
use manager::clock::Clock;
use proto::wire::replicated_volume::State;
use std::{
    collections::{BTreeMap, BTreeSet},
    iter::once,
    time::Duration,
};
use tokio::time::timeout;
use tonic::transport::Channel;
use tracing::debug;

/// Half of Prometheus' default scrape timeout, so that the other metrics still arrive.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Adds the metrics, unless the cluster cannot be read.
pub async fn collect(metrics: &mut Metrics, channel: Channel) {
    match timeout(TIMEOUT, health::observe_with_forecast(channel)).await {
        Ok(Ok(observed)) => add(metrics, &observed, Clock::wall().0),
        Ok(Err(error)) => debug!(%error, "cannot collect health metrics"),
        Err(_) => debug!("collecting health metrics timed out"),
    }
}

fn add(metrics: &mut Metrics, observed: &Observed, now_ms: i64) {
    let status = Status::of(observed, now_ms);
    for check in status.health_checks() {
        let labels = labels([("check", check.title.to_lowercase().as_str())]);
        metrics.gauge(
            "shoal_health_problems",
            "Problems by health check",
            &labels,
            check.problems.len() as f64,
        );
    }
    let alerts = status.alerts();
    let subjects: BTreeSet<&String> =
        alerts.iter().flat_map(|it| once(it).chain(&it.effects)).map(|it| &it.subject).collect();
    add_node_loss(metrics, &status);
    add_replication(metrics, observed, &subjects);
    for service in observed.live_services() {
        let labels = labels([("service", service_name(service)), ("stack", stack_of(service))]);
        let mut gauge =
            |name: &'static str, help: &str, value: u32| metrics.gauge(name, help, &labels, value.into());
        gauge("shoal_service_running_tasks", "Running tasks of a service", service.running_tasks);
        let desired = service.desired_tasks.saturating_sub(service.completed_replicas);
        gauge("shoal_service_desired_tasks", "Tasks that a service should be running", desired);
        let is_healthy = !subjects.contains(&format!("service/{}", service_name(service)));
        gauge("shoal_service_healthy", "Whether a service has no problem that alerts", is_healthy.into());
        let earlier = service.cron.iter().flat_map(|cron| &cron.runs).filter_map(|it| it.run.as_ref());
        let Some(run) = earlier.chain(&service.job).rfind(|run| run.ended_at.is_some()) else { continue };
        gauge(
            "shoal_job_failed",
            "Whether a job's last finished run failed",
            u32::from(!run.failure.is_empty()),
        );
        let help = "Unix time at which a job's last finished run ended, in seconds";
        metrics.gauge(
            "shoal_job_end_timestamp_seconds",
            help,
            &labels,
            run.ended_at.unwrap_or(0) as f64 / 1e3,
        );
    }
}

fn add_node_loss(metrics: &mut Metrics, status: &Status) {
    let mut counts = BTreeMap::<(&str, &str), u32>::new();
    for risk in status.node_loss.iter().flat_map(|loss| &loss.risks) {
        for node in &risk.nodes {
            *counts.entry((node.as_str(), risk.kind)).or_default() += 1;
        }
    }
    for ((node, kind), count) in counts {
        let help = "Consequences that the loss of a node would have, if any";
        metrics.gauge("shoal_node_loss_risks", help, &labels([("node", node), ("kind", kind)]), count.into());
    }
}

fn add_replication(metrics: &mut Metrics, observed: &Observed, alerting: &BTreeSet<&String>) {
    for volume in &observed.replicated {
        let labels = labels([("volume", volume.name.as_str()), ("node", volume.hostname.as_str())]);
        let mut gauge =
            |name: &'static str, help: &str, value: f64| metrics.gauge(name, help, &labels, value);
        let is_in_sync = volume.state() == State::InSync;
        gauge("shoal_volume_in_sync", "Whether a volume's standby has every write", is_in_sync.into());
        let is_healthy = !alerting.contains(&format!("replication/{}", volume.name));
        let help = "Whether a volume's replication has no problem that alerts";
        gauge("shoal_volume_replication_healthy", help, is_healthy.into());
        if volume.round_trip_us > 0 {
            let help = "Round-trip time between a volume's copies, in seconds";
            gauge("shoal_volume_round_trip_seconds", help, volume.round_trip_us as f64 / 1e6);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{CronRun, CronStatus, JobStatus, Service};

    #[test]
    fn missing_tasks_and_the_last_finished_run_are_exported() {
        let web = Service { id: "web".into(), running_tasks: 1, desired_tasks: 2, ..Default::default() };
        let run = Some(JobStatus { failure: "exit 1".into(), ended_at: Some(5000), ..Default::default() });
        let cron =
            Some(CronStatus { runs: vec![CronRun { run, ..Default::default() }], ..Default::default() });
        let job = Service { id: "mail".into(), job: Some(JobStatus::default()), cron, ..Default::default() };
        let mut metrics = Metrics::default();
        add(&mut metrics, &Observed { services: vec![web, job], ..Default::default() }, 6000);
        let text = metrics.text();
        for line in [
            r#"shoal_health_problems{check="services"} 1.0"#,
            r#"shoal_service_desired_tasks{service="web",stack=""} 2.0"#,
            r#"shoal_service_healthy{service="web",stack=""} 0.0"#,
            r#"shoal_service_healthy{service="mail",stack=""} 1.0"#,
            r#"shoal_job_failed{service="mail",stack=""} 1.0"#,
            r#"shoal_job_end_timestamp_seconds{service="mail",stack=""} 5.0"#,
        ] {
            assert!(text.lines().any(|found| found == line), "{line} in {text}");
        }
    }
}
