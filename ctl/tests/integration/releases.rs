//! The output and exit codes of deployments and rollbacks that have a release.

use crate::{
    fake::{Fake, Ran, Script},
    stacks::{folder, script, view},
};
use proto::wire::{Cluster, Release, ReleaseFailure, ReleaseService, TaskState, release::State};
use serde_json::{Value, json};

const WAITING: &str = "waiting for service shop_migrate to complete";

/// Returns release 2, in which `shop_web` waits for a migration.
fn release(state: State) -> Release {
    let web = ReleaseService {
        name: "shop_web".into(),
        changed: true,
        waiting_for: if state == State::Running { WAITING.into() } else { String::new() },
        withdrawn: state == State::Failed,
        ..Default::default()
    };
    Release { number: 2, state: state.into(), services: vec![web], ..Default::default() }
}

fn rollback(state: State) -> Release {
    Release { number: 3, restores: 1, state: state.into(), ..Default::default() }
}

fn start(releases: Vec<Vec<Release>>) -> Fake {
    Fake::start(Script {
        releases: releases.into(),
        views: [view(&script().service, TaskState::Running, "")].into(),
        log: vec!["no such column".into()],
        cluster: Some(Cluster { feature_level: proto::feature_level::FEATURE_LEVEL, ..Default::default() }),
        ..script()
    })
}

async fn deploy(fake: &Fake, flags: &[&str]) -> (Ran, Value) {
    let directory = folder();
    let mut command = fake.command(&["stack", "deploy", "--format", "json"]);
    let ran = Ran::from(command.args(flags).current_dir(directory.path()).output().await.expect("run shoal"));
    let summary = serde_json::from_str(&ran.stdout).expect("stdout is one JSON value");
    (ran, summary)
}

#[tokio::test]
async fn a_waiting_service_is_followed_across_an_election() {
    let fake = start(vec![vec![release(State::Running)], Vec::new(), vec![release(State::Succeeded)]]);
    let (ran, summary) = deploy(&fake, &["-m", "Add coupons"]).await;
    assert!(ran.stderr.contains(WAITING) && ran.stderr.contains("shop_web 1/1: running"), "{ran:?}");
    assert_eq!((ran.status, &summary["Release"], &summary["Outcome"]), (0, &json!(2), &json!("succeeded")));
    assert_eq!(fake.script().applied[0].release.as_ref().unwrap().message, "Add coupons");
}

#[tokio::test]
async fn a_failed_step_is_reported_after_the_rollback() {
    let failure = ReleaseFailure {
        service: "shop_migrate".into(),
        reason: "failed 3 times".into(),
        task_id: "t".repeat(25),
        rolled_back_by: 3,
    };
    let failed = Release { failure: Some(failure), ..release(State::Failed) };
    let mut releases = vec![vec![release(State::Running)]];
    releases.extend(
        [State::Running, State::Running, State::Succeeded].map(|it| vec![failed.clone(), rollback(it)]),
    );
    let fake = start(releases);
    let (ran, summary) = deploy(&fake, &[]).await;
    assert!(fake.script().applied[0].release.as_ref().unwrap().rollback_on_failure);
    let expected = "\
shoal: error: stack shop did not converge:
service shop_migrate did not converge: failed 3 times
last lines of the task's log:
    no such column
see 'shoal service ps --no-trunc shop_migrate' for every task
these services were not updated, and stay as they were: shop_web
release 2 failed: see 'shoal stack history shop'
the stack was rolled back by release 3
";
    assert!(ran.stderr.ends_with(expected), "{}", ran.stderr);
    assert_eq!((ran.status, &summary["Outcome"], &summary["RolledBackBy"]), (1, &json!("failed"), &json!(3)));
    assert_eq!(summary["OutcomeKnown"], json!(true));
}

#[tokio::test]
async fn a_release_that_cannot_be_followed_has_an_unknown_outcome() {
    let fake = start(vec![vec![release(State::Running)], vec![rollback(State::Succeeded)]]);
    let (ran, summary) = deploy(&fake, &[]).await;
    assert!(ran.stderr.contains("the outcome for stack shop is unknown"), "{ran:?}");
    assert_eq!(
        (ran.status, &summary["Outcome"], &summary["OutcomeKnown"]),
        (1, &json!("failed"), &json!(false))
    );
}

#[tokio::test]
async fn a_rollback_states_its_limits_and_leads_the_history() {
    let earlier = Release { commit: format!("{}-dirty", "a".repeat(40)), ..release(State::Succeeded) };
    let fake = start(vec![vec![rollback(State::Running)], vec![earlier, rollback(State::Succeeded)]]);
    let ran = fake.shoal(&["stack", "rollback", "--to", "1", "shop"]).await;
    assert!(ran.stderr.starts_with("Release 3 restores release 1. No step runs again"), "{ran:?}");
    assert_eq!((ran.status, fake.script().rollbacks[0].to), (0, 1));
    assert_eq!(fake.shoal(&["stack", "history", "-q", "shop"]).await.stdout, "3\n2\n");
    assert!(fake.shoal(&["stack", "history", "shop"]).await.stdout.contains(" aaaaaaaa-dirty "));
}
