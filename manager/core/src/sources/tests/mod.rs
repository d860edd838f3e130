mod of_previews;
mod of_renderings;

use super::*;
use crate::{
    authz::{self, Proof},
    releases::{self, Deployment, Started},
    requests::stack as stack_requests,
    state::{
        Transaction,
        records::{
            backups::BackupChange,
            releases::{Failure, Options, Origin, Outcome, Progress},
            sources::{Repository, RunOutput, Trigger},
        },
    },
    testing::{TestHarness, node, service, stack},
};
use proto::{
    model::{Id, IdSource, StackCondition, TokenDigest, UserRole, variables::Variables},
    wire::{ApplyStackRequest, FollowStackRequest, StackText},
};
use std::time::Duration;

const SSH: &str = "git@git.test:shop.git";
const HTTPS: &str = "https://ci@git.test/shop.git";

struct Cluster(TestHarness);

struct Ids(u128);

impl IdSource for Ids {
    fn next_bits(&mut self) -> u128 {
        self.0 += 1;
        self.0
    }
}

fn shop() -> Name {
    "shop".parse().unwrap()
}

fn request(url: &str) -> FollowStackRequest {
    FollowStackRequest { url: url.into(), ..Default::default() }
}

fn run_proof(token: u8) -> Proof {
    Proof::Token(TokenDigest([token; 32]))
}

impl Cluster {
    fn new() -> Self {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        Self(harness)
    }

    /// Returns a cluster in which the first run of `shop` has the token 1.
    fn running() -> Self {
        let mut cluster = Self::new();
        cluster.follow(None, request(SSH)).unwrap();
        cluster.start("c1", 1);
        cluster
    }

    fn user(&mut self, name: &str, level: UserRole, stacks: &[&str]) -> User {
        let user = User {
            id: Id::from_bits(900 + name.len() as u128),
            name: name.parse().unwrap(),
            level,
            stacks: stacks.iter().map(|stack| stack.parse().unwrap()).collect(),
            token: TokenDigest([200 + name.len() as u8; 32]),
            created_at: self.0.now,
            stack_prefixes: Default::default(),
            expiry: None,
        };
        self.0.edit_cluster(|cluster| drop(cluster.people.insert(user.id, user.clone())));
        user
    }

    fn source(&self) -> Source {
        self.0.state.source(&shop()).unwrap().clone()
    }

    fn repository(&self) -> Repository {
        self.source().repository.unwrap()
    }

    fn put(&mut self, source: Source) {
        self.0.change(store(&self.0.state, &shop(), source));
    }

    fn follow(&mut self, user: Option<&User>, request: FollowStackRequest) -> Result<(), SourceError> {
        let nonce = self.0.state.version();
        let generated = Generated {
            operator: Id::from_bits(800),
            webhook: format!("hook{nonce}"),
            ssh_key: format!("private{nonce}"),
            deploy_key: format!("public{nonce}"),
        };
        follow(&self.0.state, user, &shop(), &request, &generated, self.0.now).map(|source| self.put(source))
    }

    fn set(&mut self, user: Option<&User>, name: &str, value: &str) -> Result<Vec<String>, SourceError> {
        let edit = edit(&self.0.state, user, &shop(), &Variables::from_iter([(name, value)]), &[], &[])?;
        self.put(edit.source);
        Ok(edit.changes)
    }

    fn start(&mut self, commit: &str, token: u8) {
        self.put(runs::start(self.source(), commit, "", TokenDigest([token; 32]), self.0.now));
    }

    fn fail(&mut self, token: u8, text: &str) {
        let output = RunOutput { offset: 0, text: text.into() };
        self.put(runs::finish(&self.0.state, TokenDigest([token; 32]), 1, output, self.0.now).unwrap());
    }

    /// Deploys services that start in the given order, as `ApplyStack` does.
    fn deploy(
        &mut self,
        proof: Option<Proof>,
        names: &[&str],
        text: Option<StackText>,
    ) -> Result<(), SourceError> {
        self.apply(proof, names, &ApplyStackRequest { text, ..Default::default() })
    }

    fn apply(
        &mut self,
        proof: Option<Proof>,
        names: &[&str],
        request: &ApplyStackRequest,
    ) -> Result<(), SourceError> {
        let mut builder = stack("shop");
        for (index, name) in names.iter().enumerate() {
            builder = builder.service(service(name).image(&format!("app:{}", names.len())));
            if index > 0 {
                builder = builder.after(names[index - 1], StackCondition::Started);
            }
        }
        let ids = self.0.stack_ids(&builder);
        let user = proof.and_then(|proof| authz::find(&self.0.state, proof));
        let deployment = Deployment {
            snapshot: None,
            replaced: Default::default(),
            spec: builder.build(),
            contents: Vec::new(),
            logins: Default::default(),
            origin: Origin { user: user.map(|user| (user.id, user.name.clone())), ..Default::default() },
            options: Options { prune: true, is_ordered: true, ..Default::default() },
        };
        let started = releases::deploy(&self.0.state, deployment, &ids, self.0.now).unwrap();
        let change = deployed(&self.0.state, proof, &shop(), &started, request, self.0.now)?;
        self.commit(started, change);
        Ok(())
    }

    fn roll_back(&mut self) {
        let (state, now) = (self.0.state.clone(), self.0.now);
        let known = state.stack_named(&shop()).unwrap();
        let started =
            releases::rollback(&state, known, None, Origin::default(), &mut Ids(7_000), now).unwrap();
        let change = rolled_back(&state, &shop(), &started, now);
        self.commit(started, change);
    }

    fn commit(&mut self, mut started: Started, change: Option<Change>) {
        started.transaction.changes.extend(change);
        self.0.apply(&started.transaction);
    }

    fn is_followed(&self) -> bool {
        runs::followed(&self.0.state).contains_key(&shop())
    }
}

#[test]
fn a_run_is_an_operator_of_its_stack_until_it_ends() {
    let mut cluster = Cluster::running();
    let user = authz::find(&cluster.0.state, run_proof(1)).unwrap();
    assert_eq!((user.level, user.stack_patterns()), (UserRole::Operator, vec!["shop".to_owned()]));
    assert_eq!(authz::find(&cluster.0.state, Proof::Token(user.token)), None);
    cluster.fail(1, "");
    assert_eq!(cluster.deploy(Some(run_proof(1)), &["shop_web"], None), Err(SourceError::Revoked));
}

#[test]
fn a_new_leader_repeats_an_unfinished_run_and_revokes_the_old_token() {
    let mut cluster = Cluster::running();
    cluster.set(None, "TAG", "2").unwrap();
    assert!(runs::is_due(&cluster.source(), "c1"));
    cluster.start("c2", 2);
    let Repository { runs, request, .. } = cluster.repository();
    assert_eq!(Vec::from_iter(runs.iter().map(|it| (it.number, it.commit.as_str()))), [(1, "c2")]);
    assert_eq!(request.unwrap().trigger, Trigger::Variables, "the client waits for run 2");
    assert_eq!(authz::find(&cluster.0.state, run_proof(1)), None);
}

#[test]
fn a_repeated_run_deploys_a_newer_commit_but_not_one_whose_release_has_failed() {
    let mut cluster = Cluster::running();
    cluster.deploy(Some(run_proof(1)), &["shop_web"], None).unwrap();
    let service: Name = "shop_web".parse().unwrap();
    let failure =
        Failure { service: service.clone(), reason: String::new(), task: None, rolled_back_by: None };
    let progress = Progress { end: Some((cluster.0.now, Outcome::Failed(failure))), ..Default::default() };
    let stack = cluster.0.state.stack_named(&shop()).unwrap().id;
    cluster.0.change(Change::SetReleaseProgress { stack, progress: Box::new(progress) });

    cluster.start("c1", 2);
    let repeated = cluster.deploy(Some(run_proof(2)), &["shop_web"], None);
    assert_eq!(repeated, Err(SourceError::ReleaseFailed(shop(), 1, service)));
    cluster.start("c2", 3);
    cluster.deploy(Some(run_proof(3)), &["shop_db", "shop_web"], None).unwrap();
}

#[test]
fn a_failed_commit_waits_for_the_next_one_or_a_sync() {
    let mut cluster = Cluster::running();
    cluster.fail(1, "1\n2\n---\n3\nshoal: error: failed:\n5\n6\n7\n");
    assert_eq!([runs::is_due(&cluster.source(), "c1"), runs::is_due(&cluster.source(), "c0")], [false, true]);
    assert_eq!(
        list(&cluster.0.state, None, cluster.0.now)[0].git.as_ref().unwrap().runs[0].error,
        "failed: 5"
    );
    let shown = view(&cluster.0.state, None, &shop(), &cluster.source(), 0, cluster.0.now);
    assert_eq!(shown.git.unwrap().runs[0].error, "2\n3\nshoal: error: failed:\n5\n6\n7");
    cluster.put(sync(&cluster.0.state, None, &shop(), true).unwrap());
    cluster.set(None, "TAG", "2").unwrap();
    cluster.start("c1", 2);
    let request = cluster.repository().runs[1].request;
    assert_eq!((request.trigger, request.overwrites_project_files), (Trigger::Sync, true));
}

#[test]
fn ten_runs_are_kept() {
    let mut cluster = Cluster::running();
    for token in 1..13 {
        cluster.fail(token, "");
        cluster.start("c", token + 1);
    }
    assert_eq!(Vec::from_iter(cluster.repository().runs.iter().map(|it| it.number)), Vec::from_iter(4..=13));
}

#[test]
fn the_result_of_a_fetch_is_stale_after_a_users_change() {
    let mut cluster = Cluster::running();
    let failed = runs::fetch_failed(&cluster.source(), "timeout".into(), cluster.0.now);
    cluster.set(None, "TAG", "2").unwrap();
    let stale = Transaction::of(vec![store(&cluster.0.state, &shop(), failed)]);
    assert!(cluster.0.state.apply(&stale).is_err());
}

#[test]
fn fetch_failures_keep_their_start() {
    let cluster = Cluster::running();
    let (first, later) = (cluster.0.now, cluster.0.now + Duration::from_secs(5));
    let failed =
        runs::fetch_failed(&runs::fetch_failed(&cluster.source(), "a".into(), first), "b".into(), later);
    assert_eq!(failed.repository.as_ref().unwrap().fetch_failure.as_ref().unwrap().since, first);
    assert_eq!(runs::fetched(&failed, ""), cluster.source());
}

#[test]
fn a_manual_deployment_cancels_the_run_and_suspends_until_a_sync() {
    let mut cluster = Cluster::running();
    cluster.deploy(None, &["shop_web"], None).unwrap();
    assert!(!cluster.is_followed() && authz::find(&cluster.0.state, run_proof(1)).is_none());
    cluster.set(None, "TAG", "2").unwrap();
    assert_eq!(cluster.repository().request, None);
    cluster.put(sync(&cluster.0.state, None, &shop(), false).unwrap());
    assert!(cluster.is_followed() && runs::is_pending(&cluster.source()));
}

#[test]
fn a_rollback_suspends_and_a_runs_own_deployments_do_not() {
    let mut cluster = Cluster::running();
    for names in [&["shop_web"][..], &["shop_db", "shop_web"]] {
        cluster.deploy(Some(run_proof(1)), names, None).unwrap();
        cluster.0.settle();
    }
    assert!(cluster.is_followed() && cluster.repository().runs[0].release == Some(2));
    cluster.roll_back();
    assert!(!cluster.is_followed());
}

#[test]
fn a_release_finishes_after_its_stack_stops_following() {
    let mut cluster = Cluster::running();
    cluster.deploy(Some(run_proof(1)), &["shop_db", "shop_web"], None).unwrap();
    cluster.0.settle();
    cluster.deploy(Some(run_proof(1)), &["shop_db", "shop_web", "shop_cron"], None).unwrap();
    cluster.put(unfollow(&cluster.0.state, None, &shop()).unwrap());
    cluster.0.settle();
    let release = cluster.0.state.latest_release(cluster.0.state.stack_named(&shop()).unwrap().id).unwrap();
    assert!(release.has_succeeded(), "{:?}", release.progress);
}

#[test]
fn only_a_later_or_forced_run_removes_services_and_none_removes_all() {
    let mut cluster = Cluster::new();
    cluster.deploy(None, &["shop_db", "shop_web"], None).unwrap();
    cluster.0.settle();
    cluster.follow(None, request(SSH)).unwrap();
    cluster.start("c1", 1);
    let first = cluster.deploy(Some(run_proof(1)), &["shop_web"], None);
    assert_eq!(first, Err(SourceError::FirstPrune(shop(), "shop_db".into())));
    cluster.follow(None, FollowStackRequest { force: true, ..request(SSH) }).unwrap();
    cluster.start("c1", 2);
    assert_eq!(cluster.deploy(Some(run_proof(2)), &[], None), Err(SourceError::NoServices(shop())));
    cluster.deploy(Some(run_proof(2)), &["shop_web"], None).unwrap();
}

#[test]
fn credentials_stay_only_with_their_remote() {
    let mut cluster = Cluster::new();
    cluster.follow(None, request(SSH)).unwrap();
    cluster.put(runs::fetched(&cluster.source(), "git.test key"));
    let before = cluster.repository();
    cluster.follow(None, request(&format!("{SSH}#next"))).unwrap();
    assert_eq!(
        (cluster.repository().credentials, cluster.repository().webhook),
        (before.credentials, before.webhook)
    );
    cluster.follow(None, FollowStackRequest { reset_host_keys: true, ..request(SSH) }).unwrap();
    assert_eq!(
        (cluster.repository().deploy_key, cluster.repository().credentials.known_hosts),
        (before.deploy_key, "".into())
    );
    cluster.follow(None, FollowStackRequest { password: "hunter2".into(), ..request(HTTPS) }).unwrap();
    cluster.follow(None, request("https://other.test/shop.git")).unwrap();
    assert_eq!(cluster.repository().credentials, Default::default());
}

#[test]
fn options_that_cannot_work_are_rejected() {
    let key = |text: &str| FollowStackRequest { ssh_key: text.into(), ..request(SSH) };
    for (request, expected) in [
        (request(HTTPS), "there is no password"),
        (FollowStackRequest { password: "p".into(), ..request("http://git.test/a") }, "unencrypted"),
        (FollowStackRequest { password: "p".into(), ..request(SSH) }, "needs an https:// URL"),
        (FollowStackRequest { files: vec!["/etc/passwd".into()], ..request(SSH) }, "relative path"),
        (FollowStackRequest { user: "nobody".into(), ..request(SSH) }, "not an operator"),
        (key("ssh-ed25519 AAAA"), "must be a private key"),
        (
            key("-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXktdjEAAAAACmFlczI1Ni1jdHI"),
            "without a passphrase",
        ),
    ] {
        let error = Cluster::new().follow(None, request).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn only_an_admin_chooses_the_user_of_runs_or_changes_what_they_deploy() {
    let mut cluster = Cluster::new();
    let admin = cluster.user("admin", UserRole::Admin, &[]);
    let operator = cluster.user("operator", UserRole::Operator, &["shop"]);
    let other = cluster.user("eve", UserRole::Operator, &["wiki"]);
    let as_admin = FollowStackRequest { user: "admin".into(), ..request(SSH) };
    assert_eq!(cluster.follow(Some(&other), request(SSH)), Err(SourceError::OutOfScope(shop())));
    assert_eq!(cluster.follow(Some(&operator), as_admin.clone()), Err(SourceError::UserNeedsAdmin));
    cluster.follow(Some(&admin), as_admin).unwrap();
    cluster.start("c1", 1);
    assert_eq!(authz::find(&cluster.0.state, run_proof(1)), Some(&admin));
    let denied = SourceError::ChangeNeedsAdmin(shop(), admin.name.clone());
    assert_eq!(cluster.set(Some(&operator), "DIR", "/"), Err(denied.clone()));
    assert_eq!(cluster.follow(Some(&operator), request(SSH)), Err(denied));
    assert_eq!(list(&cluster.0.state, Some(&other), cluster.0.now), []);
}

#[test]
fn a_view_has_no_value_or_credential_and_a_viewer_gets_no_text() {
    let mut cluster = Cluster::running();
    let viewer = cluster.user("vera", UserRole::Viewer, &[]);
    assert_eq!(cluster.set(None, "PASSWORD", "hunter2").unwrap(), ["+ variable PASSWORD"]);
    cluster
        .deploy(
            Some(run_proof(1)),
            &["shop_web"],
            Some(StackText { text: "file".into(), ..Default::default() }),
        )
        .unwrap();
    cluster.fail(1, "output\n");
    let texts = |user| {
        let view = view(&cluster.0.state, user, &shop(), &cluster.source(), 0, cluster.0.now);
        assert_eq!(view.variables, ["PASSWORD"]);
        [view.text, view.git.unwrap().runs.remove(0).output]
    };
    assert_eq!([texts(None), texts(Some(&viewer))], [["file", "output\n"], ["", ""]]);
    let logged = format!("{:?}", cluster.source());
    assert!(!logged.contains("hunter2") && !logged.contains("private"), "{logged}");
    assert_eq!(stack_of_webhook(&cluster.0.state, &cluster.repository().webhook), Some(&shop()));
    assert_eq!(stack_of_webhook(&cluster.0.state, ""), None);
}

#[test]
fn a_stored_file_is_replaced_only_from_its_revision_and_cleared_by_the_cli() {
    let mut cluster = Cluster::new();
    let text = |revision| {
        Some(StackText { text: "file".into(), variables: [("A".into(), "1".into())].into(), revision })
    };
    cluster.deploy(None, &["shop_web"], text(0)).unwrap();
    assert_eq!(cluster.deploy(None, &["shop_db"], text(0)), Err(SourceError::Unnamed(shop())));
    assert_eq!(cluster.deploy(None, &["shop_db"], text(1)), Err(SourceError::Changed(shop())));
    cluster.deploy(None, &["shop_db"], None).unwrap();
    let source = cluster.source();
    assert_eq!((source.text, source.is_suspended, source.variables.0.len()), (None, false, 1));
    let missing = edit(&cluster.0.state, None, &shop(), &Variables::default(), &["B".into()], &[]).err();
    assert_eq!(missing, Some(SourceError::NoVariable(shop(), "B".into())));
    cluster.follow(None, request(SSH)).unwrap();
    assert_eq!(
        cluster.deploy(None, &["shop_db"], text(cluster.source().revision)),
        Err(SourceError::Following(shop()))
    );
}

#[test]
fn a_standby_deploys_nothing_and_a_removed_stack_leaves_no_source() {
    let mut cluster = Cluster::running();
    cluster.deploy(Some(run_proof(1)), &["shop_web"], None).unwrap();
    cluster.0.change(Change::ChangeBackups(vec![BackupChange::SetStandby(true)]));
    assert!(!cluster.is_followed());
    assert_eq!(sync(&cluster.0.state, None, &shop(), false), Err(SourceError::Standby));
    let known = cluster.0.state.stack_named(&shop()).unwrap().clone();
    cluster.0.apply(&stack_requests::remove(&cluster.0.state, &known, cluster.0.now).unwrap().transaction);
    assert_eq!(cluster.0.state.source(&shop()), None);
}

#[test]
fn output_is_redacted_across_chunks_and_keeps_its_last_whole_lines() {
    let mut buffer = OutputBuffer::default();
    buffer.mask([b"hunter2".as_slice()].into_iter());
    buffer.push(b"a hun");
    assert_eq!(buffer.output().text, "");
    buffer.push(b"ter2\r\n");
    buffer.push(format!("{}hunter2", "x".repeat(8190)).as_bytes());
    buffer.flush();
    let start = buffer.output().text.clone();
    assert_eq!(start, "a ***\n[a line of more than 8 KiB is omitted]\n");
    buffer.push("1234567\n".repeat(3000).as_bytes());
    assert_eq!(buffer.output().text, "1234567\n".repeat(2048));
    assert_eq!(buffer.output().offset as usize, start.len() + 8 * (3000 - 2048));
}

#[test]
fn an_operators_variables_never_reach_a_run_with_a_chosen_user() {
    let mut cluster = Cluster::new();
    let eve = cluster.user("eve", UserRole::Operator, &["shop"]);
    cluster.user("deployer", UserRole::Admin, &[]);
    let set =
        edit(&cluster.0.state, Some(&eve), &shop(), &Variables::from_iter([("DATA", "/etc")]), &[], &[])
            .unwrap();
    cluster.0.change(store(&cluster.0.state, &shop(), set.source));
    let as_admin = FollowStackRequest { user: "deployer".into(), ..request(SSH) };
    assert_eq!(
        cluster.follow(None, as_admin.clone()).err(),
        Some(SourceError::UntrustedVariables(shop(), "DATA".into()))
    );
    cluster
        .follow(None, FollowStackRequest { variables: [("DATA".into(), "/srv".into())].into(), ..as_admin })
        .unwrap();
    assert!(matches!(
        unfollow(&cluster.0.state, Some(&eve), &shop()),
        Err(SourceError::ChangeNeedsAdmin(..))
    ));
}

#[test]
fn a_removed_stack_keeps_its_variables_unless_they_are_named() {
    let mut cluster = Cluster::new();
    cluster
        .follow(None, FollowStackRequest { variables: [("KEY".into(), "1".into())].into(), ..request(SSH) })
        .unwrap();
    cluster.0.change(stack_requests::remove_source(&cluster.0.state, &shop(), false).unwrap());
    assert_eq!((cluster.source().variables.0.len(), cluster.source().repository.is_some()), (1, false));
    assert_eq!(list(&cluster.0.state, None, cluster.0.now), []);
    cluster.0.change(stack_requests::remove_source(&cluster.0.state, &shop(), true).unwrap());
    assert_eq!(cluster.0.state.source(&shop()), None);
}

#[test]
fn an_answer_confirms_only_what_its_run_asked() {
    let answered = || {
        let mut cluster = Cluster::running();
        let code = proto::model::stack::UNCONFIRMED_EXIT_CODE.into();
        let (state, now) = (&cluster.0.state, cluster.0.now);
        cluster.put(runs::finish(state, TokenDigest([1; 32]), code, RunOutput::default(), now).unwrap());
        assert!(matches!(answer(&cluster.0.state, None, &shop(), 2), Err(SourceError::StaleQuestion(..))));
        cluster.put(answer(&cluster.0.state, None, &shop(), 1).unwrap());
        cluster
    };
    let started = |cluster: &mut Cluster, commit| {
        cluster.start(commit, 2);
        let request = cluster.source().running().unwrap().request;
        (request.trigger, request.is_confirmed)
    };
    let mut cluster = answered();
    assert_eq!(started(&mut cluster, "c1"), (Trigger::Follow, true));
    assert_eq!(started(&mut cluster, "c2"), (Trigger::Follow, false), "a new leader finds a newer commit");
    assert_eq!(started(&mut answered(), "c2"), (Trigger::Follow, false));

    let mut cluster = answered();
    cluster.set(None, "A", "1").unwrap();
    assert!(matches!(answer(&cluster.0.state, None, &shop(), 1), Err(SourceError::StaleQuestion(..))));
    assert_eq!(started(&mut cluster, "c1"), (Trigger::Follow, false));
}

#[test]
fn a_stack_that_takes_its_images_from_another_waits_until_that_has_deployed_the_commit() {
    let mut cluster = Cluster::running();
    let limited = cluster.user("ann", UserRole::Operator, &["shop"]);
    let from_staging = || FollowStackRequest { images_from: "staging".into(), ..request(SSH) };
    let unknown = Err(SourceError::NoImageStack("staging".into()));
    assert_eq!(cluster.follow(None, from_staging()), unknown);
    let (staging, running) = ("staging".parse().unwrap(), Source { revision: 0, ..cluster.source() });
    cluster.0.change(store(&cluster.0.state, &staging, running));
    assert_eq!(cluster.follow(Some(&limited), from_staging()), unknown);
    cluster.follow(None, from_staging()).unwrap();
    assert_eq!(cluster.source().operator.unwrap().stacks, [shop(), staging.clone()].into());
    assert_eq!(cluster.set(Some(&limited), "A", "1"), Err(SourceError::OutOfScope(staging)));

    cluster.start("c0", 2);
    cluster.fail(2, "");
    let awaits = |cluster: &Cluster, commit| runs::awaits_images(&cluster.0.state, &cluster.source(), commit);
    assert!(awaits(&cluster, "c1"), "staging is still running it");
    let done =
        runs::finish(&cluster.0.state, TokenDigest([1; 32]), 0, RunOutput::default(), cluster.0.now).unwrap();
    cluster.0.change(store(&cluster.0.state, &"staging".parse().unwrap(), done));
    assert_eq!([awaits(&cluster, "c1"), awaits(&cluster, "c2")], [false, true]);
    let mut rejected = cluster.0.state.source(&"staging".parse().unwrap()).unwrap().clone();
    rejected.repository.as_mut().unwrap().runs[0].release = Some(7);
    cluster.0.change(store(&cluster.0.state, &"staging".parse().unwrap(), rejected));
    assert!(awaits(&cluster, "c1"), "the run's release is not what staging runs");
}

#[test]
fn a_pasted_file_is_kept_until_a_run_has_succeeded() {
    let unfollowed = |exit_code| {
        let mut cluster = Cluster::new();
        cluster
            .deploy(None, &["shop_web"], Some(StackText { text: "file".into(), ..Default::default() }))
            .unwrap();
        cluster.follow(None, request("http://git.test/mistyped")).unwrap();
        cluster.follow(None, request(SSH)).unwrap();
        cluster.start("c1", 1);
        let (state, now) = (&cluster.0.state, cluster.0.now);
        cluster.put(runs::finish(state, TokenDigest([1; 32]), exit_code, RunOutput::default(), now).unwrap());
        unfollow(&cluster.0.state, None, &shop()).unwrap().text
    };
    assert_eq!([unfollowed(1), unfollowed(0)], [Some("file".to_owned()), None]);
}
