//! A user who is limited to stacks affects no other stack through the scheduler or the node.

use super::{
    scope_warning, seen, set_scope,
    tests::{may, person},
};
use crate::{
    requests::service::{create, rollback, update},
    scheduler::{fits, is_affinity_target},
    testing::{ServiceBuilder, TestHarness, node, service},
    updater::GoBack,
};
use proto::model::{ServiceId, ServiceSpec, TaskState, User, UserRole};
use std::time::Duration;

const GIB: u64 = 1 << 30;

fn previews() -> User {
    let user = person(UserRole::Operator, &["pr-"]);
    User { stack_prefixes: user.stacks.clone(), ..user }
}

fn admin() -> User {
    person(UserRole::Admin, &[])
}

/// Returns a cluster whose only node fits one [`large`] task.
fn cluster() -> TestHarness {
    let mut harness = TestHarness::new();
    harness.add(node(1).resources(4, GIB));
    harness
}

fn small(name: &str) -> ServiceBuilder {
    service(name).of_stack(name.split_once('_').unwrap().0)
}

fn large(name: &str, priority: i32) -> ServiceBuilder {
    small(name).memory(GIB).priority(priority)
}

/// Creates or updates a service as the API does, and runs the cluster until it converges.
fn try_deploy(harness: &mut TestHarness, user: &User, mut spec: ServiceSpec) -> Result<ServiceId, String> {
    harness.run_for(Duration::from_secs(1));
    let (state, name) = (&harness.state, spec.name.clone());
    set_scope(state, &mut spec, Some(user));
    let transaction = match state.service_named(&name) {
        Some(current) => update(state, current, current.version, spec, harness.now),
        None => {
            create(state, ServiceId::from_bits(9000 + state.services().count() as u128), spec, harness.now)
        }
    };
    let transaction = transaction.unwrap();
    may(user, state, &transaction)?;
    harness.apply(&transaction);
    harness.settle();
    Ok(harness.state.service_named(&name).unwrap().id)
}

fn deploy(harness: &mut TestHarness, user: &User, spec: ServiceBuilder) -> ServiceId {
    try_deploy(harness, user, spec.build()).unwrap()
}

fn running(harness: &TestHarness) -> Vec<String> {
    let tasks = harness.state.tasks().filter(|task| task.status.state == TaskState::Running);
    let mut names = Vec::from_iter(tasks.map(|task| task.spec.name.to_string()));
    names.sort();
    names
}

#[test]
fn a_priority_preempts_only_in_the_stacks_of_its_user() {
    for (first, expected) in [("shop_web", "shop_web"), ("pr-1_web", "pr-1_db"), ("pr-2_web", "pr-1_db")] {
        let mut harness = cluster();
        deploy(&mut harness, &admin(), large(first, 0));
        deploy(&mut harness, &previews(), large("pr-1_db", 10));
        assert_eq!(running(&harness), [expected]);
    }
}

#[test]
fn a_scoped_priority_does_not_resist_another_stack() {
    let mut harness = cluster();
    let preview = deploy(&mut harness, &previews(), large("pr-1_db", 10));
    let shop = deploy(&mut harness, &admin(), large("shop_db", 1));
    assert_eq!(running(&harness), ["shop_db"]);
    let preemptor = harness.tasks(preview).iter().find_map(|task| task.preempted_by.clone()).unwrap();
    assert_eq!(preemptor.name, format!("task {} of another stack", harness.live(shop)[0].id));
}

#[test]
fn a_scoped_priority_passes_only_its_own_stack_in_the_queue() {
    for (first, expected) in [("shop_web", "shop_web"), ("pr-1_web", "pr-1_db")] {
        let mut harness = TestHarness::new();
        deploy(&mut harness, &previews(), small("pr-1_stuck").memory(2 * GIB));
        deploy(&mut harness, &admin(), large(first, 0));
        deploy(&mut harness, &previews(), large("pr-1_db", 10).never_preempts());
        harness.add(node(1).resources(4, GIB));
        harness.settle();
        assert_eq!(running(&harness), [expected]);
    }
}

#[test]
fn a_preempted_service_with_an_older_pending_task_does_not_take_its_node_back() {
    let mut harness = cluster();
    deploy(&mut harness, &previews(), large("pr-2_web", 0).replicas(2));
    deploy(&mut harness, &previews(), large("pr-1_db", 10));
    assert_eq!(running(&harness), ["pr-1_db"]);
}

#[test]
fn mixed_scopes_cause_no_cycle_of_preemptions() {
    let mut harness = cluster();
    deploy(&mut harness, &previews(), large("pr-1_db", 100));
    deploy(&mut harness, &admin(), large("pr-1_web", 10));
    assert_eq!(running(&harness), ["pr-1_db"]);
    deploy(&mut harness, &admin(), large("shop_web", 5));
    assert_eq!(running(&harness), ["pr-1_web"]);
}

#[test]
fn a_priority_keeps_the_reach_of_the_user_who_set_it() {
    let mut harness = cluster();
    for (user, priority, expected) in [
        (previews(), 5, 0),
        (admin(), 5, 0),
        (admin(), 7, 7),
        (previews(), 7, 7),
        (previews(), 9, 7),
        (previews(), -1, -1),
        (previews(), 7, 7),
    ] {
        let id = deploy(&mut harness, &user, large("pr-1_db", priority));
        let spec = &harness.service(id).spec;
        assert_eq!(
            (spec.cluster_priority(), scope_warning(spec).is_some()),
            (expected, expected != priority)
        );
    }
}

#[test]
fn a_request_cannot_choose_its_scope() {
    let (harness, mut spec) = (cluster(), large("pr-1_db", 5).build());
    spec.scope.outside_priority = 5;
    set_scope(&harness.state, &mut spec, Some(&previews()));
    assert_eq!(spec.cluster_priority(), 0);
}

#[test]
fn affinities_and_labels_keep_no_other_stack_off_a_node() {
    let db = |name| small(name).label("tier", "db").anti_affinity("service.labels.tier==db");
    let mut harness = cluster();
    deploy(&mut harness, &previews(), db("pr-1_db"));
    deploy(&mut harness, &previews(), db("pr-2_db"));
    let shop = deploy(&mut harness, &admin(), db("shop_db"));
    deploy(&mut harness, &previews(), small("pr-1_web").affinity("service==shop_db"));
    assert_eq!(running(&harness), ["pr-1_db", "pr-1_web", "shop_db"]);
    assert!(!is_affinity_target(&harness.state, &harness.service(shop)), "the rebalancer can move it");
    let view = seen(&person(UserRole::Operator, &["shop"]), &harness.state);
    assert!(fits(&view, &harness.service(shop), &Default::default(), harness.now).is_ok());
}

#[test]
fn an_older_service_is_scoped_when_it_gains_a_label_that_another_stack_avoids() {
    let shop = |replicas| small("shop_db").anti_affinity("service.labels.tier==db").replicas(replicas);
    let mut harness = cluster();
    deploy(&mut harness, &admin(), shop(0));
    deploy(&mut harness, &admin(), small("pr-1_db"));
    let id = deploy(&mut harness, &previews(), small("pr-1_db").label("version", "2"));
    assert!(harness.service(id).spec.scope.is_unrestricted());
    deploy(&mut harness, &previews(), small("pr-1_db").label("tier", "db"));
    deploy(&mut harness, &admin(), shop(1));
    let excluded = deploy(&mut harness, &previews(), small("pr-2_db").label("tier", "db"));
    assert_eq!(running(&harness), ["pr-1_db", "shop_db"]);
    assert!(harness.live(excluded)[0].status.message.contains("a task of another stack"));
}

fn add_gateway(spec: &mut ServiceSpec) {
    spec.task.container.hosts.push("node:host-gateway".parse().unwrap());
}

#[test]
fn an_option_that_acts_on_the_node_is_accepted_only_once_it_was_deployed() {
    type Edit = fn(&mut ServiceSpec);
    let edits: [(&str, Edit); 8] = [
        ("host-gateway", add_gateway),
        ("--oom-score-adj -1", |it| it.task.container.oom_score_adj = -1),
        ("--oom-kill-disable", |it| {
            it.task.container.kernel.get_or_insert_default().cgroup.oom_kill_disable = true
        }),
        ("--cpu-shares 1025", |it| it.task.container.kernel.get_or_insert_default().cgroup.cpu_shares = 1025),
        ("--cpu-rt-runtime", |it| {
            it.task.container.kernel.get_or_insert_default().cgroup.cpu_realtime_runtime_us = 9
        }),
        ("--blkio-weight 101", |it| it.task.io.weight = Some(101)),
        ("--cgroup-parent", |it| it.task.container.confinement.cgroup_parent = Some("/shop".into())),
        ("--ulimit rtprio", |it| it.task.container.ulimits.push("rtprio=1".parse().unwrap())),
    ];
    for (option, edit) in edits {
        let (mut harness, mut spec) = (cluster(), small("pr-1_web").build());
        harness.edit_cluster(|cluster| cluster.spec.node_access = false);
        edit(&mut spec);
        let denied = try_deploy(&mut harness, &previews(), spec.clone()).unwrap_err();
        assert!(denied.contains(option) && denied.contains("pr-1_web"), "{denied}");

        try_deploy(&mut harness, &admin(), spec.clone()).unwrap();
        try_deploy(&mut harness, &previews(), spec.clone()).unwrap();
        let id = deploy(&mut harness, &previews(), small("pr-1_web"));
        let back = GoBack { to: None, with_replicas: false };
        let rollback = rollback(&harness.state, &harness.service(id), back, harness.now).unwrap();
        assert_eq!(may(&previews(), &harness.state, &rollback), Ok(()));
        try_deploy(&mut harness, &previews(), spec.clone()).unwrap();
        assert_eq!(harness.service(id).spec.task, spec.task);
    }
}

#[test]
fn node_metrics_follow_the_user_who_last_changed_the_container() {
    let mut harness = cluster();
    for (user, image, is_restricted) in [
        (admin(), "a:1", false),
        (previews(), "a:1", false),
        (previews(), "a:2", true),
        (admin(), "a:2", true),
        (admin(), "a:3", false),
    ] {
        let id = deploy(&mut harness, &user, small("pr-1_web").image(image));
        assert_eq!(harness.service(id).spec.scope.restricts_metrics, is_restricted, "{image}");
    }
}
#[test]
fn a_new_host_gateway_bypasses_node_access_only_for_unlimited_users() {
    let bypasses = |has_node_access| {
        [admin(), person(UserRole::Operator, &[]), previews()].map(|user| {
            let (mut harness, mut spec) = (cluster(), small("pr-1_web").build());
            harness.edit_cluster(|cluster| cluster.spec.node_access = has_node_access);
            add_gateway(&mut spec);
            try_deploy(&mut harness, &user, spec.clone()).ok()?;
            let id = try_deploy(&mut harness, &admin(), spec).unwrap();
            Some(harness.service(id).spec.bypasses_node_access())
        })
    };
    assert_eq!(bypasses(true), [Some(true), Some(true), Some(false)]);
    assert_eq!(bypasses(false), [Some(true), None, None]);
}
