//! Jobs on a schedule end to end: they run at their times, by options, by Compose and by the labels of swarm-cronjob.

use anyhow::{Context, Result, ensure};
use proto::wire::{GetServiceRequest, cron_run::Outcome};
use std::{
    fs,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tests::cluster::{SOON, TestCluster, Wrong};

const STACK: &str = r#"
services:
  sweep:
    image: test:1
    command: ["true"]
    deploy:
      mode: replicated-job
      x-schedule: {cron: "* * * * * *", time_zone: America/New_York, start_deadline: 10s, catch_up: 2, history: 3}
"#;

fn job(cluster: &TestCluster, line: &str) -> Result<String> {
    cluster.shoal(&line.split_whitespace().collect::<Vec<_>>())
}

/// How many runs a job has had.
fn runs(cluster: &TestCluster, name: &str) -> Result<u64> {
    let client = cluster.on(cluster.node("m1").client())?;
    let request = GetServiceRequest { service: name.to_owned() };
    let told = cluster.call(async move { Ok(client.control().get_service(request).await?.into_inner()) })?;
    // It has none before the first one.
    Ok(told.job.map_or(0, |run| run.iteration))
}

fn await_runs(cluster: &TestCluster, name: &str, count: u64) -> Result<()> {
    cluster.wait_until(&format!("{name} has had {count} runs"), SOON, || Ok(runs(cluster, name)? >= count))
}

#[test]
fn a_job_runs_at_its_times_until_it_is_suspended_and_whenever_a_person_says() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let every = ["--schedule", "*/2 * * * * *", "--time-zone", "Europe/Berlin", "--run-history", "5"];
    let run = [&["job", "run", "--name", "tick"], &every[..], &["test:1", "echo", "tick"]].concat();
    cluster.shoal(&run)?;
    await_runs(&cluster, "tick", 2)?;
    let listed = job(&cluster, "job ls --format {{.Name}}|{{.Schedule}}|{{.TimeZone}}|{{.NextRun}}")?;
    ensure!(listed.starts_with("tick|*/2 * * * * *|Europe/Berlin|in "), "{listed}");
    let pretty = job(&cluster, "service inspect --pretty tick")?;
    ensure!(
        pretty.contains("Schedule:\n Times:\t\t*/2 * * * * *") && pretty.contains("Next Run:"),
        "{pretty}"
    );

    ensure!(job(&cluster, "job suspend tick")? == "tick\n");
    ensure!(job(&cluster, "job ls --format {{.NextRun}}")? == "suspended\n");
    let ended = || Ok(job(&cluster, "service inspect tick")?.contains("\"EndedAt\""));
    cluster.wait_until("the last run ends", SOON, ended)?;
    let before = runs(&cluster, "tick")?;
    job(&cluster, "job start tick")?;
    ensure!(runs(&cluster, "tick")? == before + 1, "it runs once, and not by its schedule");
    cluster.wait_until("it ends", SOON, ended)?;
    let history = job(&cluster, "job history --format {{.Due}}|{{.Outcome}} tick")?;
    ensure!(history.starts_with("by hand|complete\n"), "{history}");
    job(&cluster, "job resume tick")?;
    await_runs(&cluster, "tick", before + 2)?;

    // One that takes longer than the time between two.
    let long =
        ["--schedule", "* * * * * *", "--overlap", "skip", "--catch-up", "0", "--start-deadline", "5s"];
    let run = [&["job", "run", "--name", "long"], &long[..], &["test:1", "sleep", "1000"]].concat();
    cluster.shoal(&run)?;
    cluster.wait_until("a time is skipped", SOON, || {
        Ok(job(&cluster, "job history --format {{.Outcome}} long")?.starts_with("skipped\n"))
    })?;
    ensure!(runs(&cluster, "long")? == 1);
    let refused = cluster.refused(&["job", "start", "long"])?;
    ensure!(refused.contains("the current run of long has not finished"), "{refused}");
    job(&cluster, "service update -q --overlap replace long")?;
    await_runs(&cluster, "long", 3)?;
    let events = job(&cluster, "events --since 10m --until 0s --filter event=job_run --filter service=long")?;
    ensure!(events.contains("job_run: begun") && events.contains("job_run: skipped"), "{events}");
    job(&cluster, "service update -q --suspend long")?;
    cluster.finish()
}

#[test]
fn stacks_and_the_labels_of_swarm_cronjob_make_jobs_on_a_schedule() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let file = cluster.dir().join("compose.yaml");
    fs::write(&file, STACK)?;
    cluster.shoal(&["stack", "deploy", "-c", &file.display().to_string(), "shop"])?;
    await_runs(&cluster, "shop_sweep", 2)?;

    let labels =
        ["swarm.cronjob.enable=true", "swarm.cronjob.schedule=* * * * * *", "swarm.cronjob.replicas=2"];
    let labels = labels.iter().flat_map(|label| ["--label", label]);
    let head = "service create -q --name date --replicas 0 --restart-condition none";
    let create: Vec<&str> = head.split(' ').chain(labels).chain(["test:1", "date"]).collect();
    cluster.shoal(&create)?;
    await_runs(&cluster, "date", 2)?;
    let mode = cluster.shoal(&["service", "inspect", "--format", "{{json .Spec.Mode}}", "date"])?;
    ensure!(mode.contains("ReplicatedJob") && mode.contains("\"TotalCompletions\":2"), "{mode}");

    for (options, says) in [
        (["service", "create", "--schedule=@daily", "test:1"], "--schedule: applies only to jobs"),
        (["job", "run", "--schedule=often", "test:1"], "`often` is not a cron expression"),
        (["job", "run", "--schedule=0 0 30 2 *", "test:1"], "never matches"),
        (["job", "run", "--time-zone=Mars", "test:1"], "`Mars` is not a time zone"),
        (["job", "suspend", "nothing", "date"], "nothing"),
    ] {
        let refused = cluster.refused(&options)?;
        ensure!(refused.contains(says), "{options:?}: {refused}");
    }
    cluster.finish()
}

#[test]
fn of_times_that_have_passed_the_last_ones_are_made_up_for_unless_it_is_too_late() -> Result<()> {
    let cluster = TestCluster::start_with_clocks(1, 0)?;
    cluster.load_busybox()?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let hours = [2, 3, 4, 5].map(|later| ((now / 3600 + later) % 24).to_string());
    let schedule = format!("0 {} * * *", hours.join(","));
    for (name, deadline) in [("patient", "24h"), ("punctual", "1m")] {
        let head = format!(
            "job run --name {name} --overlap queue --catch-up 2 --start-deadline {deadline} --schedule"
        );
        cluster.shoal(&head.split(' ').chain([&schedule, "test:1", "true"]).collect::<Vec<_>>())?;
    }
    // A leader that has seen to this one has seen those: their times count from then on.
    job(&cluster, "job run --name first test:1 true")?;
    // Half an hour after the last of them.
    cluster.set_clock("m1", Some(Wrong::Ahead(Duration::from_secs(5 * 3600 + 1800 - now % 3600))))?;
    for (name, outcomes) in [("patient", "complete\ncomplete\nmissed"), ("punctual", "missed")] {
        cluster.wait_until(&format!("the history of {name} is {outcomes:?}"), SOON, || {
            Ok(job(&cluster, &format!("job history --format {{{{.Outcome}}}} {name}"))?.starts_with(outcomes))
        })?;
    }
    ensure!((runs(&cluster, "patient")?, runs(&cluster, "punctual")?) == (2, 0));
    cluster.finish()
}

/// The manager that leads, once all three take part.
fn leader(cluster: &TestCluster) -> Result<String> {
    let mut leader = None;
    cluster.wait_until("all three managers take part", SOON, || {
        let nodes = job(cluster, "node ls --format {{.Hostname}}|{{.ManagerStatus}}")?;
        leader = nodes.lines().find_map(|line| line.strip_suffix("|Leader")).map(str::to_owned);
        Ok(leader.is_some() && nodes.matches("|Reachable").count() == 2)
    })?;
    leader.context("no leader")
}

#[test]
fn leaders_that_die_cost_no_run_and_double_none_though_their_clocks_differ() -> Result<()> {
    const PACE_MS: i64 = 10_000;
    let cluster = TestCluster::start_with_clocks(3, 1)?;
    cluster.load_busybox()?;
    cluster.set_clock("m2", Some(Wrong::Ahead(Duration::from_secs(4))))?;
    cluster.set_clock("m3", Some(Wrong::Behind(Duration::from_secs(3))))?;
    let folder = cluster.shared_dir("out")?;
    let mount = format!("type=bind,source={},target=/out,bind-anywhere", folder.display());
    // Managers go, and what runs on them would be begun anew elsewhere.
    let place = ["--constraint", "node.role==worker", "--mount", &mount];
    let every = ["--schedule", "*/10 * * * * *", "--overlap", "queue", "--run-history", "100"];
    let program = ["test:1", "sh", "-c", "echo run >>/out/runs"];
    cluster.shoal(&[&["job", "run", "--name", "tick"], &place[..], &every, &program].concat())?;

    for nth in 0..4 {
        let leader = leader(&cluster)?;
        // Now with nobody to lead at a time of the schedule, now while a run is under way.
        if nth % 2 == 0 {
            cluster.wait_until("a time is near", SOON, || {
                let now = i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis())?;
                Ok(now % PACE_MS > PACE_MS - 500)
            })?;
        } else {
            await_runs(&cluster, "tick", runs(&cluster, "tick")? + 1)?;
        }
        cluster.on(cluster.node(&leader).kill())?;
        cluster.on(cluster.node(&leader).start())?;
    }
    leader(&cluster)?;
    await_runs(&cluster, "tick", runs(&cluster, "tick")? + 2)?;
    job(&cluster, "job suspend tick")?;
    cluster.wait_until("the last run ends", SOON, || {
        Ok(job(&cluster, "service inspect tick")?.contains("\"EndedAt\""))
    })?;

    let client = cluster.on(cluster.node("m1").client())?;
    let request = GetServiceRequest { service: "tick".to_owned() };
    let told = cluster.call(async move { Ok(client.control().get_service(request).await?.into_inner()) })?;
    let history = told.cron.context("it has no schedule")?.runs;
    let due: Vec<i64> = history.iter().filter_map(|run| run.due_at).collect();
    ensure!(history.iter().all(|run| run.outcome() == Outcome::Begun), "{history:?}");
    ensure!(due.len() >= 4 && due.windows(2).all(|two| two[1] - two[0] == PACE_MS), "{due:?}");
    let written = fs::read_to_string(folder.join("runs"))?.lines().count();
    ensure!(written == due.len(), "{written} containers ran at {} times", due.len());
    cluster.finish()
}
