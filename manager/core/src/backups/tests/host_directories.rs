//! Host paths as volumes.

use super::*;
use crate::state::records::{
    backups::StoredPolicy,
    volumes::{ProjectPath, Status, Storage},
};
use proto::model::{
    BindOptions, Id, MountKind, Timestamp, TokenDigest, User, UserRole, sent_paths::SENT_LABEL,
};

const PATH: &str = "/srv/shop/data";
const NESTED: &str = "/srv/shop/data/uploads";

fn bind(path: &str) -> MountKind {
    MountKind::Bind {
        source: path.into(),
        options: BindOptions { create_source: true, ..Default::default() },
    }
}

impl Cluster {
    /// The database has a volume and a host path, and another service writes below that.
    fn with_path(is_in_project: bool) -> (Self, ServiceId) {
        let mut cluster = Self::with(db().mount(bind(PATH)));
        let web = cluster.harness.create(service("shop_web").of_stack("shop").mount(bind(NESTED)));
        if is_in_project {
            let paths = [("./data".to_owned(), ProjectPath { source: PATH.into(), is_file: false })].into();
            cluster.harness.change(Change::SetProjectPaths { stack: "shop".parse().unwrap(), paths });
        }
        cluster.harness.settle();
        (cluster, web)
    }

    fn request(&mut self, user: Option<&User>, volume: &str, kind: Kind) -> Result<OperationId, BackupError> {
        let request = wire::StartVolumeOperationRequest { volume: volume.into(), ..request_for(kind) };
        let planned = start(&self.harness.state, user, &request, self.harness.now, &mut self.ids)?;
        self.harness.apply(&planned.transaction);
        Ok(planned.operation.id)
    }
}

#[test]
fn a_project_path_moves_with_its_volumes_and_another_path_on_request() {
    for (is_in_project, requested) in [(true, DATA), (false, PATH)] {
        let (mut cluster, web) = Cluster::with_path(is_in_project);
        let state = &cluster.harness.state;
        assert_eq!(moves_with_node(state, state.volume(PATH, id(1)).unwrap()), is_in_project);
        assert!(matches!(cluster.request(None, NESTED, move_to("node-2")), Err(BackupError::Nested { .. })));
        let moving = cluster.request(None, requested, move_to("node-2")).unwrap();
        assert_eq!(cluster.operation(moving).volumes.len(), 2);
        cluster.complete(moving);
        assert_eq!((cluster.runs_on(), cluster.harness.live(web)[0].node), (Ok(id(2)), Some(id(2))));
        for old in cluster.harness.state.backups().retirements.clone() {
            cluster.harness.apply(&record_renamed(&cluster.harness.state, &old, false, cluster.harness.now));
        }
        let copies =
            Vec::from_iter(cluster.harness.state.volumes_named(PATH).map(|it| (it.status, it.storage)));
        assert_eq!(copies, [(Status::Abandoned, Storage::Named), (Status::Used, Storage::Moved)]);
    }
}

#[test]
fn the_default_policy_covers_a_project_path_which_is_restored_with_its_volumes() {
    let (mut cluster, web) = Cluster::with_path(true);
    cluster.set_policy("", "@hourly");
    let snapshot = cluster.start_due().unwrap();
    assert_eq!(Vec::from_iter(cluster.operation(snapshot).names()), [PATH, DATA]);
    cluster.store(snapshot);
    cluster.lose(id(1));
    let restore = cluster.start(restore_on("node-3")).unwrap();
    cluster.complete(restore);
    assert_eq!((cluster.runs_on(), cluster.harness.live(web)[0].node), (Ok(id(3)), Some(id(3))));
}

#[test]
fn a_default_policy_of_any_release_leaves_paths_outside_the_project_automatic() {
    for is_in_project in [true, false] {
        let (mut cluster, _) = Cluster::with_path(is_in_project);
        cluster.set_policy("", "@hourly");
        let default = cluster.harness.state.backups().default_policy.clone().unwrap();
        let policy = Some(Box::new(StoredPolicy { covers_all_storage: false, ..default }));
        cluster.harness.apply(&transaction(vec![BackupChange::SetPolicy { volume: None, policy }]));
        let listed = list(&cluster.harness.state, None, &Default::default(), cluster.harness.now);
        let policy = policy_of(&cluster.harness.state, PATH, id(1)).unwrap().to_string();
        assert_eq!(
            (listed.writable_binds, policy.as_str()),
            (0, if is_in_project { "@hourly" } else { "@hourly,keep=7d" })
        );
        cluster.set_policy(PATH, "@daily");
        assert!(!cluster.status().is_unprotected);
    }
}

#[test]
fn the_policy_of_a_path_does_not_cover_its_parent_in_another_stack() {
    let mut cluster = Cluster::with(db().mount(bind(PATH)));
    for node in 2..=4 {
        cluster.harness.drain(id(node));
    }
    cluster.harness.create(service("blog_web").of_stack("blog").mount(bind(NESTED)));
    cluster.harness.settle();
    cluster.set_policy(NESTED, "@daily");
    assert_eq!(
        [PATH, NESTED].map(|path| policy_of(&cluster.harness.state, path, id(1)).is_some()),
        [false, true]
    );
}

#[test]
fn only_an_admin_starts_copying_a_directory_or_restores_into_it() {
    let (mut cluster, _) = Cluster::with_path(false);
    let operator = User {
        id: Id::from_bits(1),
        name: "eve".parse().unwrap(),
        level: UserRole::Operator,
        stacks: Default::default(),
        stack_prefixes: Default::default(),
        token: TokenDigest([7; 32]),
        expiry: None,
        created_at: Timestamp(0),
    };
    let (denied, snapshot) =
        (Err(BackupError::HostDenied(PATH.into())), || Kind::Snapshot(Default::default()));
    assert_eq!(cluster.request(Some(&operator), PATH, snapshot()), denied);
    let taken = cluster.request(None, PATH, snapshot()).unwrap();
    cluster.store(taken);
    assert_eq!(cluster.request(Some(&operator), PATH, restore_on("")), denied);
    assert!(cluster.request(None, PATH, restore_on("")).is_ok());
}

#[test]
fn a_path_does_not_leave_a_reader_of_its_parent_behind_unless_that_is_sent() {
    let (mut cluster, _) = Cluster::with_path(true);
    let reader = cluster.harness.create(service("shop_files").of_stack("shop").mount(bind("/srv/shop")));
    cluster.harness.update(reader, |spec| spec.task.container.mounts[0].read_only = true);
    cluster.harness.settle();
    assert!(matches!(cluster.start(move_to("node-2")), Err(BackupError::SeenThroughParent { .. })));
    let sent = format!(r#"{{"/srv/shop":{{"path":".","digest":"sha256:{}"}}}}"#, "0".repeat(64));
    cluster.harness.update(reader, |spec| {
        spec.labels.insert(SENT_LABEL.into(), sent.clone());
    });
    cluster.harness.settle();
    cluster.start(move_to("node-2")).unwrap();
}

#[test]
fn a_move_names_a_parent_that_another_stack_mounts_but_not_its_service() {
    let (mut cluster, _) = Cluster::with_path(true);
    cluster.harness.create(service("ops_backup").of_stack("ops").replicas(0).mount(bind("/srv")));
    cluster.harness.settle();
    let moving = cluster.start(move_to("node-2")).unwrap();
    cluster.complete(moving);
    let notes = cluster.operation(moving).notes.join("\n");
    assert!(notes.contains("other services mount /srv,") && !notes.contains("ops_backup"), "{notes}");
}

#[test]
fn automatic_snapshots_give_no_operator_access_to_a_directory_outside_the_project() {
    let (mut cluster, _) = Cluster::with_path(false);
    cluster.set_policy("", "@daily");
    cluster.harness.run_for(MINUTE);
    while let Some(id) = cluster.start_due() {
        cluster.store(id);
    }
    let (state, selector) =
        (&cluster.harness.state, wire::VolumeSnapshotSelector { volume: PATH.into(), ..Default::default() });
    assert!(find_snapshot(state, None, &selector).is_ok());
    assert!(matches!(
        find_snapshot(state, Some(&operator_of(&["shop"])), &selector),
        Err(BackupError::HostDenied(_))
    ));
    assert!(!moves_with_node(state, state.volume(PATH, id(1)).unwrap()));
}
