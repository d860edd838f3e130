//! Histories of incidents, and the messages that they produce.

use super::{
    sample::{channel, incident},
    *,
};
use crate::{
    state::records::{
        alerts::{HISTORY_MAX, OUTBOX_MAX},
        backups::BackupChange,
    },
    testing::{TestHarness, node},
};
use proto::{
    model::{
        PersonId, Timestamp, TokenDigest, User, UserRole,
        alert::{DEFAULT_THRESHOLDS, Incident},
    },
    wire,
};
use std::time::Duration;

const TIMING: Timing = Timing { delay: Duration::from_secs(120) };
const NOTHING: [&str; 0] = [];

/// A cluster with the channel `ops` for everything, and `shop` for that stack.
struct Cluster {
    state: State,
    tracker: Tracker,
    now: Timestamp,
}

impl Cluster {
    fn new() -> Self {
        Self::of(&TestHarness::new())
    }

    fn of(harness: &TestHarness) -> Self {
        let mut cluster =
            Self { state: harness.state.clone(), tracker: Tracker::new(TIMING), now: harness.now };
        cluster.add_channel("ops", &[]);
        cluster.add_channel("shop", &["shop"]);
        cluster
    }

    fn commit(&mut self, changes: Vec<AlertChange>) {
        if !changes.is_empty() {
            self.state.apply(&transaction(&self.state, changes)).unwrap();
        }
    }

    fn add_channel(&mut self, name: &str, stacks: &[&str]) {
        self.commit(create_channel(&self.state, &channel(name, stacks)).unwrap());
    }

    fn silence(&mut self, user: Option<&User>, target: &str, seconds: u64) -> Result<(), AlertError> {
        let changes = silence(&self.state, user, target, self.now + Duration::from_secs(seconds), self.now)?;
        self.commit(changes);
        Ok(())
    }

    fn run(&mut self, seconds: u64, incidents: &[Incident]) {
        for _ in 0..seconds / TIMING.evaluation().as_secs() {
            self.now = self.now + TIMING.evaluation();
            let changes = self.tracker.evaluate(&self.state, incidents, self.now);
            self.commit(changes);
        }
    }

    /// Returns a channel's outbox as `KIND NAME+EFFECT...`.
    fn messages(&self, name: &str) -> Vec<String> {
        let mut lines = Vec::new();
        for message in &find_channel(&self.state, name).unwrap().outbox {
            let names: Vec<_> = message.alerts.iter().map(|alert| names(&alert.incident)).collect();
            lines.push(format!("{:?} {}", message.kind, names.join(" ")));
        }
        lines
    }

    fn listed(&self, user: Option<&User>) -> Vec<String> {
        let alerts = list(&self.state, user, self.now).alerts.into_iter();
        alerts.map(|alert| names(&alert.incident.unwrap().into())).collect()
    }
}

fn names(incident: &Incident) -> String {
    let all = [incident].into_iter().chain(&incident.effects);
    all.map(|it| it.name.as_str()).collect::<Vec<_>>().join("+")
}

fn web() -> Incident {
    incident("service/shop_web", &[])
}

fn dead_node() -> Incident {
    incident("node/w1", &["service/shop_web", "service/blog_db"])
}

fn failed_job(run: usize) -> Incident {
    Incident { occurrence: run.to_string(), ..incident("job/shop_report", &[]) }
}

#[test]
fn a_critical_incident_fires_after_30_seconds() {
    let mut cluster = Cluster::new();
    let incidents = [Incident { is_critical: true, ..web() }];
    cluster.run(30, &incidents);
    assert_eq!(cluster.messages("ops"), NOTHING);
    cluster.run(15, &incidents);
    assert_eq!(cluster.messages("ops").len(), 1);
}

fn shop_user() -> User {
    User {
        id: PersonId::from_bits(7),
        name: "eve".parse().unwrap(),
        level: UserRole::Operator,
        stacks: ["shop".parse().unwrap()].into(),
        stack_prefixes: Default::default(),
        token: TokenDigest([0; 32]),
        expiry: None,
        created_at: Timestamp(0),
    }
}

#[test]
fn only_transitions_are_written() {
    let mut cluster = Cluster::new();
    let version = cluster.state.version();
    cluster.run(90, &[web()]);
    cluster.run(600, &[]);
    assert_eq!(cluster.state.version(), version);
    for percent in 0..40 {
        cluster.run(15, &[Incident { reason: format!("{percent}%"), ..web() }]);
    }
    cluster.run(3600, &[]);
    assert_eq!(cluster.state.version(), version + 2);
    assert!(cluster.tracker.is_idle());
}

#[test]
fn a_leader_change_at_any_moment_neither_repeats_nor_loses_a_message() {
    for election in 0..80 {
        let mut cluster = Cluster::new();
        for step in 0..80 {
            if step == election {
                cluster.tracker = Tracker::new(TIMING);
            }
            cluster.run(15, (step < 30).then(dead_node).as_slice());
        }
        assert_eq!(cluster.messages("ops"), ["Problem w1+shop_web+blog_db", "Resolved w1"], "{election}");
        assert_eq!(cluster.messages("shop"), ["Problem shop_web", "Resolved shop_web"], "{election}");
    }
}

#[test]
fn a_decision_that_is_proposed_twice_applies_once() {
    let Cluster { mut state, mut tracker, now } = Cluster::new();
    let decided = transaction(&state, tracker.evaluate(&state, &[failed_job(1)], now));
    assert!(state.apply(&decided).is_ok());
    assert!(state.apply(&decided).is_err());
}

#[test]
fn a_flapping_incident_is_one_alert() {
    let mut cluster = Cluster::new();
    for quiet in [30, 30, 30, 30, 240, 240, 600] {
        cluster.run(30, &[web()]);
        cluster.run(quiet, &[]);
    }
    assert_eq!(cluster.messages("ops"), ["Problem shop_web", "Resolved shop_web"]);
}

#[test]
fn a_warning_does_not_hide_the_outage_that_follows() {
    let mut cluster = Cluster::new();
    for _ in 0..2 {
        cluster.run(600, &[incident("node/w1", &[])]);
        cluster.run(600, &[Incident { is_critical: true, ..dead_node() }]);
    }
    cluster.run(600, &[]);
    assert_eq!(cluster.messages("ops"), ["Problem w1", "Problem w1+shop_web+blog_db", "Resolved w1"]);
}

#[test]
fn an_alert_that_becomes_an_effect_resolves_only_when_it_ends() {
    let mut cluster = Cluster::new();
    for incidents in [vec![web()], vec![dead_node()], vec![web()], vec![]] {
        cluster.run(600, &incidents);
    }
    let expected = ["Problem shop_web", "Problem w1+shop_web+blog_db", "Resolved w1", "Resolved shop_web"];
    assert_eq!(cluster.messages("ops"), expected);
    assert_eq!(cluster.messages("shop"), ["Problem shop_web", "Resolved shop_web"]);
}

#[test]
fn an_effect_that_outlasts_its_cause_gets_its_own_messages() {
    let mut cluster = Cluster::new();
    for incidents in [vec![dead_node()], vec![web()], vec![]] {
        cluster.run(600, &incidents);
    }
    let expected = ["Problem w1+shop_web+blog_db", "Problem shop_web", "Resolved w1", "Resolved shop_web"];
    assert_eq!(cluster.messages("ops"), expected);
    assert_eq!(cluster.messages("shop"), ["Problem shop_web", "Resolved shop_web"]);
}

#[test]
fn an_effect_shortly_before_and_after_its_cause_is_part_of_it() {
    let mut cluster = Cluster::new();
    cluster.run(90, &[web()]);
    cluster.run(600, &[dead_node()]);
    cluster.run(90, &[web()]);
    cluster.run(600, &[]);
    assert_eq!(cluster.messages("ops"), ["Problem w1+shop_web+blog_db", "Resolved w1"]);
}

#[test]
fn incidents_that_begin_together_share_a_message_and_a_daily_reminder() {
    let (mut cluster, both) = (Cluster::new(), [web(), incident("node/w2", &[])]);
    cluster.run(30, &[web()]);
    cluster.run(25 * 3600, &both);
    assert_eq!(cluster.messages("ops"), ["Problem w2 shop_web"; 2]);
}

#[test]
fn a_new_channel_gets_current_problems_but_no_past_notices() {
    let mut cluster = Cluster::new();
    cluster.run(600, &[web(), failed_job(1)]);
    cluster.add_channel("late", &[]);
    cluster.run(15, &[web(), failed_job(1)]);
    cluster.run(600, &[]);
    assert_eq!(cluster.messages("late"), ["Problem shop_web", "Resolved shop_web"]);
    assert_eq!(cluster.messages("ops"), ["Notice shop_report", "Problem shop_web", "Resolved shop_web"]);
}

#[test]
fn a_failing_channel_is_reported_only_to_the_others() {
    let mut cluster = Cluster::new();
    cluster.add_channel("mail", &[]);
    cluster.run(600, &[incident("channel/mail", &[])]);
    assert_eq!(cluster.messages("ops"), ["Problem mail"]);
    assert_eq!(cluster.messages("mail"), NOTHING);
}

#[test]
fn a_silence_postpones_a_problem_but_not_its_recovery() {
    let mut cluster = Cluster::new();
    cluster.silence(None, "", 300).unwrap();
    cluster.run(240, &[dead_node()]);
    cluster.silence(None, "w1", 700).unwrap();
    cluster.run(600, &[dead_node()]);
    assert_eq!([cluster.messages("ops"), cluster.messages("shop")].concat(), NOTHING);
    cluster.run(600, &[dead_node()]);
    cluster.silence(None, "shop", 3600).unwrap();
    cluster.run(600, &[]);
    assert_eq!(cluster.messages("shop"), ["Problem shop_web", "Resolved shop_web"]);
}

#[test]
fn a_limited_user_sees_and_silences_only_their_stacks() {
    let (mut cluster, user) = (Cluster::new(), shop_user());
    let user = Some(&user);
    cluster.run(600, &[dead_node()]);
    assert_eq!(cluster.listed(None), ["w1+shop_web+blog_db"]);
    assert_eq!(cluster.listed(user), ["shop_web"]);
    for target in ["w1", "blog", "blog_db", "missing"] {
        assert_eq!(cluster.silence(user, target, 60), Err(AlertError::NoTarget(target.into())));
    }
    assert_eq!(cluster.silence(user, "", 60), Err(AlertError::LimitedUser));
    cluster.silence(user, "shop_web", 60).unwrap();
    cluster.silence(None, "blog", 60).unwrap();
    assert_eq!(cluster.silence(user, "blog", 0), Err(AlertError::NoSilence));
    let listed = list(&cluster.state, user, cluster.now);
    assert_eq!((listed.channels.len(), listed.silences.len(), listed.alerts[0].is_silenced), (1, 1, true));
}

#[test]
fn the_outbox_and_the_history_are_bounded() {
    let mut cluster = Cluster::new();
    for run in 0..250 {
        cluster.run(15, &[failed_job(run)]);
    }
    cluster.run(600, &[]);
    assert_eq!(cluster.listed(None).len(), HISTORY_MAX);
    let ops = find_channel(&cluster.state, "ops").unwrap();
    assert_eq!((ops.outbox.len(), ops.dropped), (OUTBOX_MAX, 186));
    let (channel, dequeue) = (ops.spec.name.clone(), Some(ops.outbox[0].id.clone()));
    cluster.commit(vec![AlertChange::RecordAttempt {
        channel,
        dequeue,
        error: String::new(),
        at: cluster.now,
    }]);
    let ops = find_channel(&cluster.state, "ops").unwrap();
    assert_eq!((ops.outbox.len(), ops.dropped), (OUTBOX_MAX - 1, 0));
}

#[test]
fn heartbeats_and_retries_are_written_only_when_their_outcome_changes() {
    let (mut cluster, spec) = (Cluster::new(), channel("ops", &[]));
    let version = cluster.state.version();
    for error in ["", "", "HTTP 503", "HTTP 503", "", ""] {
        cluster.commit(record_attempt(&cluster.state, &spec, None, error, cluster.now));
    }
    assert_eq!(cluster.state.version(), version + 2);
}

#[test]
fn one_of_the_connected_managers_reports_a_lost_quorum_until_it_returns() {
    let mut harness = TestHarness::new();
    let [first, second] = [11, 12].map(|number| harness.add(node(number)));
    let mut cluster = Cluster::of(&harness);
    cluster.run(600, &[web()]);
    let last = cluster.state.clone();
    (cluster.state, cluster.tracker) = (last.without_alerts(), Tracker::new(TIMING));
    cluster.commit(cluster.state.alerts().follow_settings(last.alerts()));
    assert_eq!(quorum_incident(&cluster.state, second, &[first, second].into()), None);
    for reachable in [vec![second], vec![first, second]] {
        let lost = quorum_incident(&cluster.state, second, &reachable.into_iter().collect());
        cluster.run(600, lost.as_slice());
        assert_eq!(cluster.messages("ops"), ["Problem quorum"]);
    }
    cluster.run(600, &[]);
    assert_eq!(cluster.messages("ops"), ["Problem quorum", "Resolved quorum"]);
}

#[test]
fn a_restart_at_any_moment_neither_repeats_nor_loses_a_quorum_message() {
    let lost = Incident { is_critical: true, ..incident("cluster/quorum", &[]) };
    for restart in 0..90 {
        let (mut cluster, spec) = (Cluster::new(), channel("ops", &[]));
        let (replicated, mut delivered) = (cluster.state.clone(), Vec::new());
        for step in 0..90 {
            if step == restart {
                let saved = checkpoint(cluster.state.alerts());
                (cluster.state, cluster.tracker) = (replicated.clone(), Tracker::new(TIMING));
                cluster.commit(saved);
            }
            delivered.extend(cluster.messages("ops"));
            let outbox = find_channel(&cluster.state, "ops").unwrap().outbox.clone();
            for message in outbox {
                cluster.commit(record_attempt(
                    &cluster.state,
                    &spec,
                    Some(message.id.as_str()),
                    "",
                    cluster.now,
                ));
            }
            cluster.run(15, (step < 30).then(|| lost.clone()).as_slice());
        }
        assert_eq!(delivered, ["Problem quorum", "Resolved quorum"], "{restart}");
        assert!(checkpoint(cluster.state.alerts()).is_empty(), "{restart}");
    }
}

#[test]
fn nothing_is_recorded_in_standby() {
    let mut harness = TestHarness::new();
    harness.change(Change::ChangeBackups(vec![BackupChange::SetStandby(true)]));
    assert!(Tracker::new(TIMING).evaluate(&harness.state, &[failed_job(1)], harness.now).is_empty());
}

#[test]
fn setting_a_threshold_keeps_the_others() {
    let (mut cluster, unset) = (Cluster::new(), wire::AlertThresholds::default());
    for new in [wire::AlertThresholds { disk: 80, ..unset }, wire::AlertThresholds { cpu: 70, ..unset }] {
        cluster.commit(set_thresholds(&cluster.state, new).unwrap());
    }
    assert_eq!(thresholds(&cluster.state), wire::AlertThresholds { disk: 80, cpu: 70, ..DEFAULT_THRESHOLDS });
    let invalid = wire::AlertThresholds { errors: 101, ..unset };
    assert_eq!(set_thresholds(&cluster.state, invalid), Err(AlertError::Threshold(101)));
}

#[test]
fn the_sides_of_a_partition_use_different_message_ids() {
    let harness = TestHarness::new();
    let [minority, majority] = ["cluster/quorum", "node/m1"].map(|subject| {
        let mut cluster = Cluster::of(&harness);
        cluster.run(600, &[incident(subject, &[])]);
        find_channel(&cluster.state, "ops").unwrap().outbox[0].id.clone()
    });
    assert_ne!(minority, majority);
}
