//! Decisions about project paths, from a Compose file to the rewritten mounts.

use super::*;
use crate::convert::stack_spec;
use compose::{Files, Report, Source};
use proto::{
    model::{
        project_files::volume_name,
        sent_paths::{SENT_LABEL, SentPath, parse},
    },
    wire::{
        InspectProjectResponse, NodeFailure, ProjectNode, ProjectQueryResult, ProjectVolume,
        TrackedFilesCheck, UndeliveredFiles,
    },
};
use std::os::unix::fs::{PermissionsExt, symlink};
use tempfile::TempDir;

struct Disk;

impl Files for Disk {
    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        fs::read(path)
    }
}

/// A client and a cluster of two nodes.
struct Fixture {
    dir: TempDir,
    cluster: InspectProjectResponse,
    deployed: Vec<ServiceSpec>,
    tracked: Option<&'static [&'static str]>,
    overwrite: bool,
    deployer: Deployer,
    /// The project directory, relative to `dir`.
    project: &'static str,
}

fn checkout() -> TempDir {
    let dir = TempDir::new().unwrap();
    fs::create_dir(dir.path().join("site")).unwrap();
    fs::write(dir.path().join("site/page"), "one").unwrap();
    dir
}

impl Fixture {
    fn new() -> Self {
        let node = |name: &str| ProjectNode {
            hostname: name.into(),
            services: vec!["shop_web".into()],
            node_id: name.into(),
            ..Default::default()
        };
        let nodes = vec![node("a"), node("b")];
        let cluster = InspectProjectResponse { has_host_access: true, nodes, ..Default::default() };
        Self {
            dir: checkout(),
            cluster,
            deployed: Vec::new(),
            tracked: None,
            overwrite: false,
            deployer: Deployer::Client,
            project: ".",
        }
    }

    /// Returns a fixture whose checkout tracks `site/page`.
    fn in_git() -> Self {
        Self { tracked: Some(&["site/page"]), ..Self::new() }
    }

    /// Records a service whose project paths are plain bind mounts, as versions before 0.4 deployed them. Returns its mounts.
    fn deploy_as_binds(&mut self, keys: &str) -> Vec<Mount> {
        self.deployed = self.convert(keys).2.services.into_iter().filter_map(|it| it.spec).collect();
        mounts_of(&self.deployed[0]).to_vec()
    }

    fn sent(&self, source: &str) -> SentPath {
        parse(self.deployed[0].labels.get(SENT_LABEL)).remove(source).unwrap()
    }

    fn path(&self, path: &str) -> String {
        compose::join(self.dir.path().to_str().unwrap(), path)
    }

    fn node(&mut self) -> &mut ProjectQueryResult {
        self.cluster.nodes[0].found.get_or_insert_default()
    }

    /// Puts a project path with contents on the first node, and returns its host path.
    fn provide(&mut self, path: &str) -> String {
        let path = self.path(path);
        self.node().host_paths.insert(path.clone(), true);
        path
    }

    fn convert(&self, keys: &str) -> (Checkout, compose::model::Project, proto::wire::StackSpec) {
        let (file, report) = (compose::join(&self.path(self.project), "compose.yaml"), Report::default());
        fs::write(&file, format!("services: {{web: {{image: app, {keys}}}}}")).unwrap();
        let checkout = Checkout {
            directory: self.path(self.project),
            root: self.path("."),
            compose_files: [(file.clone(), "same".into())].into(),
        };
        let source = Source {
            paths: &[file],
            directory: None,
            env_files: &[],
            files: &Disk,
            variable: &|_| None,
            keeps_variables: false,
        };
        let project = compose::read(&source, &[], &report).unwrap().project;
        let spec = stack_spec(&project, "shop", &report);
        (checkout, project, spec)
    }

    /// Deploys a service with these keys, and returns its mounts.
    fn deploy(&mut self, keys: &str) -> (Vec<Mount>, Plan) {
        let (checkout, project, mut spec) = self.convert(keys);
        let mounts = find(&spec, &project, &checkout);
        let (deployed, cluster) = (self.deployed.clone(), self.cluster.clone());
        let tracked = self.tracked.map(|files| files.iter().map(std::path::PathBuf::from).collect());
        let mut survey = Survey {
            unsendable: Default::default(),
            stack: "shop".into(),
            checkout,
            tracked,
            now_ms: 0,
            mounts,
            deployed,
            cluster,
            deployer: self.deployer,
        };
        survey.find_unsendable(10_000);
        let mut plan = Plan::new(&survey, &mut spec, 10_000);
        for check in std::mem::take(&mut plan.checks) {
            plan.resolve(&survey, &check, &self.cluster, self.overwrite);
        }
        plan.add_labels(&mut spec);
        self.cluster.paths.extend(plan.records.clone());
        self.cluster.stored_digests.extend(plan.archives.iter().map(|(_, it)| it.digest.to_string()));
        self.deployed = spec.services.into_iter().filter_map(|it| it.spec).collect();
        (mounts_of(&self.deployed[0]).to_vec(), plan)
    }

    fn source(&mut self, keys: &str) -> String {
        self.deploy(keys).0.remove(0).source
    }
}

const READ_ONLY: &str = "volumes: ['./site:/site:ro']";
const WRITABLE: &str = "volumes: ['./site:/site']";

fn warns(plan: &Plan, text: &str) -> bool {
    plan.report.warnings().iter().any(|warning| warning.to_string().contains(text))
}

#[test]
fn only_changed_contents_or_modes_change_a_sent_file() {
    let (mut fixture, keys) = (Fixture::new(), "volumes: ['./site/page:/page:ro']");
    let (first, plan) = fixture.deploy(keys);
    assert_eq!((first[0].source.as_str(), plan.archives.len(), plan.decisions.len()), ("", 1, 1));
    assert!(proto::model::Mount::try_from(first[0].clone()).unwrap().project_digest().is_some());
    fixture.dir = checkout();
    let page = fixture.provide("site/page");
    let (second, plan) = fixture.deploy(keys);
    assert_eq!((&second, plan.archives.len(), plan.decisions.len()), (&first, 0, 0));
    fs::set_permissions(page, fs::Permissions::from_mode(0o755)).unwrap();
    assert_ne!(fixture.deploy(keys).0, first);
}

#[test]
fn a_writable_source_on_a_node_is_bound_unless_the_service_must_also_run_elsewhere() {
    for (mode, is_bound) in [("replicated", true), ("global", false)] {
        let mut fixture = Fixture::new();
        let site = fixture.provide("site");
        assert_eq!(fixture.source(&format!("{WRITABLE}, deploy: {{mode: {mode}}}")) == site, is_bound);
    }
}

#[test]
fn a_read_only_source_on_a_node_is_a_copy_unless_it_is_too_large_or_written_by_others() {
    type Edit = fn(&mut Fixture);
    let cases: [(Edit, bool); 5] = [
        (|_| (), false),
        (|fixture| _ = fixture.deploy_as_binds(READ_ONLY), false),
        (|fixture| fs::write(fixture.path("site/page"), [0; 10_001]).unwrap(), true),
        (|fixture| fixture.cluster.written_paths = vec![fixture.path("site/certs")], true),
        (|fixture| fs::remove_file(fixture.path("site/page")).unwrap(), true),
    ];
    for (index, (edit, is_live)) in cases.into_iter().enumerate() {
        let mut fixture = Fixture::in_git();
        let site = fixture.provide("site");
        edit(&mut fixture);
        let (mounts, plan) = fixture.deploy(READ_ONLY);
        assert_eq!((mounts[0].source == site, plan.report.has_errors()), (is_live, false), "case {index}");
    }
}

#[test]
fn a_second_stack_from_one_directory_gets_a_volume_with_only_the_tracked_files() {
    let second = |keys: &str| {
        let mut fixture = Fixture::in_git();
        fs::write(fixture.path("site/db"), "production").unwrap();
        let site = fixture.provide("site");
        fixture.cluster.foreign_paths.insert(site, "production".into());
        fixture.deploy(keys)
    };
    let (mounts, plan) = second(WRITABLE);
    let sent = String::from_iter(plan.archives.iter().map(|(_, it)| String::from_utf8_lossy(&it.bytes)));
    assert_eq!(mounts[0].source, volume_name("shop", "./site"));
    assert!(sent.contains("page") && !sent.contains("production"));
    assert_eq!(second(&format!("{WRITABLE}, labels: [shoal.shared=true]")).0[0].kind(), Kind::Bind);
}

#[test]
fn an_edit_that_cannot_reach_the_checkout_on_a_node_fails() {
    let mut fixture = Fixture::in_git();
    fixture.provide("site");
    fixture.deploy(WRITABLE);
    fixture.dir = checkout();
    assert!(!fixture.deploy(WRITABLE).1.report.has_errors());
    fs::write(fixture.path("site/page"), "two").unwrap();
    assert!(fixture.deploy(WRITABLE).1.report.errors()[0].to_string().contains("does not reach"));
}

#[test]
fn a_missing_source_is_bound_only_on_a_node_with_the_same_project() {
    for (digest, kind) in [("same", Kind::Bind), ("other", Kind::Volume)] {
        let mut fixture = Fixture::new();
        let file = format!("{}/compose.yaml", fixture.provide("."));
        fixture.node().compose_files.insert(file, digest.into());
        assert_eq!(fixture.deploy("volumes: ['./data:/data']").0[0].kind(), kind);
    }
}

#[test]
fn data_keeps_its_location_after_a_removal_from_another_checkout_and_read_only() {
    for is_on_node in [true, false] {
        let mut fixture = Fixture::new();
        let expected = if is_on_node { fixture.provide("site") } else { volume_name("shop", "./site") };
        assert_eq!(fixture.source(WRITABLE), expected);
        (fixture.dir, fixture.deployed) = (checkout(), Vec::new());
        fixture.provide("site");
        assert_eq!(fixture.source(READ_ONLY), expected);
    }
}

#[test]
fn a_writable_bind_from_before_the_upgrade_stays() {
    let mut fixture = Fixture::new();
    let before = fixture.deploy_as_binds(WRITABLE);
    let (after, plan) = fixture.deploy(WRITABLE);
    assert_eq!((&after, after[0].kind()), (&before, Kind::Bind));
    assert!(warns(&plan, "missing or empty on every node"));
}

#[test]
fn a_change_to_a_path_that_holds_data_only_warns() {
    let mut fixture = Fixture::new();
    let (before, plan) = fixture.deploy(WRITABLE);
    let copy = ProjectVolume { digest: plan.archives[0].1.digest.to_string(), has_data: true };
    fixture.node().volumes.insert(before[0].source.clone(), copy);
    assert!(fixture.deploy(WRITABLE).1.report.warnings().is_empty());
    fs::write(fixture.path("site/page"), "two").unwrap();
    let (after, plan) = fixture.deploy(WRITABLE);
    assert!(after == before && warns(&plan, "./site is not updated on node a"));
}

#[test]
fn a_writable_path_is_not_updated_until_the_node_with_its_volume_responds() {
    let mut fixture = Fixture::new();
    fixture.cluster.failures.push(NodeFailure { hostname: "b".into(), ..Default::default() });
    let (before, first) = fixture.deploy(WRITABLE);
    assert!(
        first.report.errors()[0]
            .to_string()
            .contains("./site becomes a volume, but node b could not be checked")
    );
    assert!(fixture.deploy(WRITABLE).1.report.warnings().is_empty());
    fs::write(fixture.path("site/page"), "two").unwrap();
    let (after, plan) = fixture.deploy(WRITABLE);
    assert_eq!((&after, plan.archives.len()), (&before, 0));
    assert!(
        plan.report.errors()[0].to_string().contains("./site cannot be updated, because node b may have")
    );
    let copy = ProjectVolume { digest: first.archives[0].1.digest.to_string(), has_data: false };
    fixture.node().volumes.insert(before[0].source.clone(), copy);
    assert_ne!(fixture.deploy(WRITABLE).0, before);
}

#[test]
fn only_a_read_only_file_below_the_project_root_is_sent_apart_from_its_writable_parent() {
    for (parent, inner, is_sent) in
        [(".", "./site/page", true), (".", "./site", false), ("./site", "./site/page", false)]
    {
        let (mounts, _) = Fixture::new().deploy(&format!("volumes: ['{parent}:/app', '{inner}:/inner:ro']"));
        let expected = if is_sent { String::new() } else { volume_name("shop", parent) };
        assert_eq!(mounts[1].source, expected, "{inner} below {parent}");
    }
}

#[test]
fn a_new_mount_below_a_volume_with_data_warns_once() {
    let (nested, warning) = ("volumes: ['./site:/site', './site/up:/up']", "./site/up must exist in volume");
    for has_data in [true, false] {
        let mut fixture = Fixture::new();
        let volume = fixture.source(WRITABLE);
        fixture.node().volumes.insert(volume, ProjectVolume { has_data, ..Default::default() });
        assert_eq!(warns(&fixture.deploy(nested).1, warning), has_data);
        assert!(!warns(&fixture.deploy(nested).1, warning));
    }
}

#[test]
fn nested_paths_share_their_data() {
    let (mounts, _) = Fixture::new().deploy("volumes: ['./site:/site:ro', './site/up:/up']");
    assert_eq!(
        (mounts[2].target.as_str(), mounts[2].read_only, &mounts[2].source),
        ("/site/up", true, &mounts[1].source)
    );
    let (mounts, _) = Fixture::new().deploy("volumes: ['./site:/site', './site/up:/up']");
    assert_eq!((mounts.len(), &mounts[0].source), (2, &mounts[1].source));
    assert_eq!(mounts[1].volume.as_ref().unwrap().subpath, "up");
}

#[test]
fn no_link_is_followed_out_of_the_project() {
    let (mut fixture, outside) = (Fixture::new(), checkout());
    fs::write(outside.path().join("key"), "private").unwrap();
    symlink(outside.path(), fixture.path("site/link")).unwrap();
    let (mounts, plan) = fixture.deploy("volumes: ['./site:/site:ro', './site/link/key:/key:ro']");
    assert_eq!((mounts[1].kind(), plan.archives.len()), (Kind::Bind, 1));
    assert!(!String::from_utf8_lossy(&plan.archives[0].1.bytes).contains("private"));
}

#[test]
fn missing_and_oversized_sources_are_reported() {
    let mut fixture = Fixture::new();
    assert!(warns(&fixture.deploy("volumes: ['./typo:/conf:ro']").1, "./typo does not exist"));
    fs::write(fixture.path("site/page"), [0; 10_001]).unwrap();
    assert!(fixture.deploy(READ_ONLY).1.report.errors()[0].to_string().contains("--project-files-limit"));
}

#[test]
fn the_tracked_files_of_a_bind_mount_are_sent_without_a_change_to_its_tasks() {
    let (mut fixture, keys) = (Fixture::in_git(), WRITABLE);
    let site = fixture.provide("site");
    let (before, first) = (fixture.deploy(keys).0, fixture.sent(&site));
    assert_eq!(Vec::from_iter(first.live_nodes.clone()), ["a"]);
    assert!(fixture.deploy(keys).1.archives.is_empty() && fixture.sent(&site) == first);
    fs::write(fixture.path("site/page"), "two").unwrap();
    assert_eq!(fixture.deploy(keys).0, before);
    assert_ne!(fixture.sent(&site).digest, first.digest);
}

#[test]
fn a_conflict_fails_unless_it_is_overwritten_or_the_file_has_only_left_git() {
    let mut fixture = Fixture::in_git();
    fs::write(fixture.path("site/db"), "rows").unwrap();
    let volume = fixture.source(WRITABLE);
    fixture.node().volumes.insert(volume.clone(), ProjectVolume { has_data: true, ..Default::default() });
    let (conflicts, dropped) = (vec!["db".into(), "page".into()], vec!["db".into(), "gone".into()]);
    fixture.node().tracked = Some(TrackedFilesCheck {
        has_changes: true,
        conflicts,
        dropped,
        error: String::new(),
        copy_id: "7".into(),
    });
    let error = fixture.deploy(WRITABLE).1.report.errors()[0].to_string();
    assert!(error.contains(": ./site/page; ") && error.contains("--overwrite-project-files"), "{error}");
    assert_eq!(fixture.sent(&volume).tracked.unwrap().keep, ["db"]);
    fixture.overwrite = true;
    let report = fixture.deploy(WRITABLE).1.report;
    assert!(!report.has_errors() && report.warnings().is_empty());
    assert_eq!(
        fixture.sent(&volume).tracked.unwrap().overwrite,
        [format!("{} 0 7", proto::file_list::digest_of_paths(&["page"]))]
    );
    fs::write(fixture.path("site/db"), "other rows").unwrap();
    assert!(warns(&fixture.deploy(WRITABLE).1, "has untracked files that are not updated"));
}

#[test]
fn clearing_the_old_directory_of_a_moved_path_deletes_nothing_in_its_volume() {
    let mut fixture = Fixture::in_git();
    let site = fixture.provide("site");
    let (before, sent) = (fixture.deploy(WRITABLE).0, fixture.sent(&site));
    fixture.node().volumes.insert(site.clone(), ProjectVolume { has_data: true, ..Default::default() });
    fs::remove_dir_all(&site).unwrap();
    assert_eq!((fixture.deploy(WRITABLE).0, fixture.sent(&site)), (before, sent));
    fs::create_dir(&site).unwrap();
    fixture.node().tracked = Some(TrackedFilesCheck { dropped: vec!["page".into()], ..Default::default() });
    assert!(fixture.deploy(WRITABLE).1.report.errors()[0].to_string().contains("git restore"));
    fixture.tracked = Some(&[]);
    assert!(!fixture.deploy(WRITABLE).1.report.has_errors());
}

#[test]
fn undelivered_files_count_only_for_the_current_archive_on_a_node_that_runs_the_service() {
    let mut fixture = Fixture::in_git();
    let volume = fixture.source(WRITABLE);
    let (sent, current) = (parse(fixture.deployed[0].labels.get(SENT_LABEL)), fixture.sent(&volume).digest);
    for (digest, running, expected) in [
        (current.as_str(), "shop_web", "./site/page on node a"),
        (current.as_str(), "shop_db", ""),
        ("older", "shop_web", ""),
    ] {
        let files =
            UndeliveredFiles { digest: digest.into(), paths: vec!["page".into()], error: String::new() };
        fixture.node().undelivered.insert(volume.clone(), files);
        fixture.cluster.nodes[0].running = vec![running.into()];
        assert_eq!(undelivered("shop_web", &sent, &fixture.cluster).concat(), expected);
    }
}

#[test]
fn the_copy_of_a_parent_shows_the_bind_mount_of_a_writable_path() {
    let mut fixture = Fixture::in_git();
    let (_, site) = (fixture.provide("."), fixture.provide("site"));
    let (mounts, _) = fixture.deploy("volumes: ['.:/app:ro', './site:/site']");
    assert_eq!(Vec::from_iter(mounts.iter().map(|it| it.source.as_str())), ["", &site, &site]);
}

#[test]
fn a_run_never_leaves_tracked_files_on_a_nodes_old_checkout() {
    let followed = |keys: &str, tracked, deployer| {
        let mut fixture = Fixture::in_git();
        let old = fixture.provide("site");
        assert_eq!(fixture.deploy_as_binds(keys)[0].source, old);
        (fixture.dir, fixture.tracked, fixture.deployer) = (checkout(), Some(tracked), deployer);
        let (mounts, plan) = fixture.deploy(keys);
        let errors: String = plan.report.errors().iter().map(ToString::to_string).collect();
        (mounts[0].source == old, errors)
    };
    assert!(followed(READ_ONLY, &["site/page"], Deployer::Run).1.contains("--overwrite-project-files"));
    assert_eq!(followed(READ_ONLY, &["site/page"], Deployer::OverwritingRun), (false, String::new()));
    assert!(followed(WRITABLE, &["site/page"], Deployer::OverwritingRun).1.contains("commits do not reach"));
    assert_eq!(followed(WRITABLE, &["site/.gitkeep"], Deployer::Run), (true, String::new()));
}

#[test]
fn a_run_sends_paths_from_anywhere_in_its_checkout() {
    let kinds = |volumes: &str| {
        let mut fixture = Fixture { deployer: Deployer::Run, project: "deploy/swarm", ..Fixture::in_git() };
        fs::create_dir_all(fixture.path("deploy/swarm")).unwrap();
        let mounts = fixture.deploy(&format!("volumes: [{volumes}]")).0;
        let path = |mount: &Mount| {
            label(mount, proto::model::project_files::PATH_LABEL).unwrap_or("bind").to_owned()
        };
        Vec::from_iter(mounts.iter().map(path))
    };
    assert_eq!(kinds("'../../site/page:/a:ro', '..:/b:ro'"), ["../../site/page", ".."]);
    assert_eq!(kinds("'../../site:/a', '../../..:/b:ro'"), ["../../site", "bind"]);
    assert_eq!(kinds("'..:/a'"), [".."]);
    assert_eq!(kinds("'..:/a:ro', './data:/b'"), ["bind", "./data"]);
}

#[test]
fn a_run_fails_for_a_mounted_file_that_the_repository_lacks() {
    let fails = |volume: &str| {
        let mut fixture = Fixture { deployer: Deployer::Run, ..Fixture::in_git() };
        let errors = fixture.deploy(&format!("volumes: ['{volume}']")).1.report.errors();
        errors.iter().any(|it| it.to_string().contains("is not in the repository"))
    };
    let volumes = [
        "./gone:/gone:ro",
        "./.env:/app/.env",
        "./app.yml:/etc/app.yaml",
        "./uploads:/uploads",
        "./conf.d:/conf.d",
    ];
    assert_eq!(volumes.map(fails), [true, true, true, false, false]);
}
