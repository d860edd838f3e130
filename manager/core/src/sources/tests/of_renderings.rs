use super::*;
use crate::{requests::service as service_requests, updater::GoBack};
use proto::wire::Rendering;

const ONE: &[&str] = &["shop_web"];
const TWO: &[&str] = &["shop_db", "shop_web"];

fn rendering(digest: &str, files: &str, image: &str) -> Rendering {
    Rendering {
        digest: digest.into(),
        files_digest: files.into(),
        images: [("shop_web".into(), image.into())].into(),
    }
}

impl Cluster {
    /// Runs a commit as the leader does, and returns whether it was applied.
    fn run(&mut self, commit: &str, names: &[&str], sent: Rendering) -> Result<bool, SourceError> {
        self.0.now = self.0.now + Duration::from_secs(1);
        self.start(commit, 9);
        let repetition = renderings::repetition(&self.0.state, Some(run_proof(9)), &sent);
        let result = repetition.map_or(Ok(true), |it| {
            self.0.apply(&it.transaction);
            it.outcome.map(|()| false)
        });
        if result == Ok(true) {
            let request = ApplyStackRequest { rendering: Some(sent), ..Default::default() };
            self.apply(Some(run_proof(9)), names, &request).unwrap();
            self.0.settle();
        }
        let (code, output) = (result.is_err().into(), RunOutput::default());
        self.put(runs::finish(&self.0.state, TokenDigest([9; 32]), code, output, self.0.now).unwrap());
        result
    }

    /// Returns a cluster that has deployed two commits.
    fn with_two_versions() -> Self {
        let mut cluster = Self::new();
        cluster.follow(None, request(SSH)).unwrap();
        assert_eq!(cluster.run("c1", ONE, rendering("d1", "f1", "app:1")), Ok(true));
        assert_eq!(cluster.run("c2", TWO, rendering("d2", "f2", "app:2")), Ok(true));
        cluster
    }

    fn roll_back_web(&mut self) {
        let (state, now) = (self.0.state.clone(), self.0.now);
        let web = state.service_named(&"shop_web".parse().unwrap()).unwrap();
        let back = GoBack { to: None, with_replicas: false };
        let mut transaction = service_requests::rollback(&state, web, back, now).unwrap();
        transaction.changes.extend(renderings::rejection(&state, web, &transaction));
        self.0.apply(&transaction);
        self.0.settle();
    }
}

#[test]
fn the_same_rendering_is_applied_again_only_by_a_sync_or_after_a_manual_deployment() {
    let mut cluster = Cluster::with_two_versions();
    let same = || rendering("d2", "other", "app:2");
    assert_eq!(cluster.run("c3", TWO, same()), Ok(false));
    assert_eq!(renderings::deployed_commit(&cluster.0.state, &shop(), &cluster.source()), "c3");
    cluster.put(sync(&cluster.0.state, None, &shop(), false).unwrap());
    assert_eq!(cluster.run("c3", TWO, same()), Ok(true));
    cluster.deploy(None, ONE, None).unwrap();
    cluster.0.settle();
    cluster.follow(None, FollowStackRequest { force: true, ..request(SSH) }).unwrap();
    assert_eq!(cluster.run("c3", TWO, same()), Ok(true));
}

#[test]
fn a_failed_version_returns_with_a_new_variable_but_not_with_an_unrelated_commit() {
    let mut cluster = Cluster::with_two_versions();
    let service: Name = "shop_web".parse().unwrap();
    let failure =
        Failure { service: service.clone(), reason: String::new(), task: None, rolled_back_by: None };
    let progress = Progress { end: Some((cluster.0.now, Outcome::Failed(failure))), ..Default::default() };
    let stack = cluster.0.state.stack_named(&shop()).unwrap().id;
    cluster.0.change(Change::SetReleaseProgress { stack, progress: Box::new(progress) });
    let repeated = cluster.run("c3", TWO, rendering("d2", "f2", "app:2"));
    assert_eq!(repeated, Err(SourceError::ReleaseFailed(shop(), 2, service)));
    assert_eq!(cluster.run("c3", TWO, rendering("with the password", "f2", "app:2")), Ok(true));
}

#[test]
fn a_rejected_version_returns_only_with_other_files_or_images_or_a_sync() {
    let rejections: [fn(&mut Cluster); 2] = [Cluster::roll_back_web, |cluster| {
        cluster.roll_back();
        cluster.0.settle();
        cluster.follow(None, request(SSH)).unwrap();
    }];
    for reject in rejections {
        let after = |commit, sent, syncs| {
            let mut cluster = Cluster::with_two_versions();
            reject(&mut cluster);
            if syncs {
                cluster.put(sync(&cluster.0.state, None, &shop(), false).unwrap());
            }
            cluster.run(commit, TWO, sent)
        };
        let rejected = Err(SourceError::Rejected(shop()));
        assert_eq!(after("c2", rendering("a variable", "f2", "app:2"), false), rejected);
        assert_eq!(after("c2", rendering("a setting", "more files", "app:2"), false), rejected);
        assert_eq!(after("c3", rendering("a variable", "f2", "app:2"), false), rejected);
        assert_eq!(after("c3", rendering("d2", "a comment", "app:2"), false), rejected);
        assert_eq!(after("c3", rendering("a fix", "f3", "app:2"), false), Ok(true));
        assert_eq!(after("c2", rendering("a tag", "f2", "app:3"), false), Ok(true));
        assert_eq!(after("c2", rendering("d2", "f2", "app:2"), true), Ok(true));
    }
}

#[test]
fn undoing_a_manual_update_rejects_nothing() {
    let mut cluster = Cluster::with_two_versions();
    cluster.0.now = cluster.0.now + Duration::from_secs(1);
    let (state, now) = (cluster.0.state.clone(), cluster.0.now);
    let web = state.service_named(&"shop_web".parse().unwrap()).unwrap();
    let mut spec = proto::model::ServiceSpec::clone(&web.spec);
    spec.task.container.image = "app:hotfix".into();
    cluster.0.apply(&service_requests::update(&state, web, web.spec_version, spec, now).unwrap());
    cluster.0.settle();
    cluster.roll_back_web();
    assert!(!cluster.source().rendering.unwrap().is_rejected);
}

#[test]
fn a_rejection_covers_later_commits_with_the_same_files_and_fewer_services() {
    let mut cluster = Cluster::with_two_versions();
    cluster.roll_back_web();
    let rejected = Err(SourceError::Rejected(shop()));
    assert_eq!(cluster.run("c3", TWO, rendering("d2", "f2", "app:2")), rejected);
    assert_eq!(cluster.run("c3", TWO, rendering("a build argument", "another build", "app:2")), rejected);
    assert_eq!(
        cluster.run("c3", ONE, Rendering { digest: "a profile less".into(), ..Default::default() }),
        rejected
    );
}

#[test]
fn a_first_run_without_changes_lets_the_next_remove_services() {
    let mut cluster = Cluster::with_two_versions();
    cluster.follow(None, request(SSH)).unwrap();
    assert_eq!(cluster.run("c2", TWO, rendering("d2", "f2", "app:2")), Ok(false));
    assert_eq!(cluster.run("c3", ONE, rendering("d3", "f3", "app:1")), Ok(true));
}
