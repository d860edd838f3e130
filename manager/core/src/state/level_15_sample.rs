//! Sample data for feature level 15, for the golden state.

use crate::{
    state::{
        Change, State,
        records::sources::{Branch, Preview, Rendering, Source, Template},
    },
    testing::TestHarness,
};
use proto::model::{
    HealthStatus, Name, NodeId, Service, ServiceId, Stack, TaskState, TaskStatus, Timestamp,
    reboots::{HostStatus, Reboot, RebootRound},
    rollout::CanaryStep,
    variables::{EnvFile, VariableUse, Variables},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn names(name: &str) -> BTreeSet<String> {
    [name.to_owned()].into()
}

fn variables() -> VariableUse {
    VariableUse { set: names("A"), defaulted: names("B"), unset: names("C") }
}

fn source() -> Source {
    let variables = Variables::from_iter([("A", "1")]);
    let mut repository = super::level_14_sample::source().repository;
    if let Some(it) = &mut repository {
        (it.webhook, it.user) = ("other".into(), None);
        it.images_from = Some(name("staging"));
        it.runs.truncate(2);
        it.runs[0].request.confirms_previous = true;
        (it.runs[0].request.is_confirmed, it.runs[1].needs_confirmation) = (true, true);
    }
    let rendering = Rendering {
        digest: "1a".into(),
        files_digest: "2b".into(),
        images: [("shop_web".into(), "app:1".into())].into(),
        commit: "3c".into(),
        release: Some(2),
        is_rejected: true,
    };
    let template = Template {
        prefix: name("shop"),
        patterns: vec!["feature/*".into()],
        max: 3,
        ttl_ms: 15,
        is_confirmed: true,
        generation: 2,
        names: [name("shop-fix")].into(),
        branches: [("feature/a".into(), Branch { commit: "4d".into(), waits_since: Some(Timestamp(15)) })]
            .into(),
    };
    let preview = Preview {
        template: name("blog-previews"),
        branch: "fix".into(),
        generation: 1,
        created_at: Timestamp(15),
    };
    Source {
        repository,
        env_files: vec![EnvFile { path: "db.env".into(), variables: variables.clone() }],
        replaced_text: Some("services: {}".into()),
        rendering: Some(rendering),
        template: Some(template),
        preview: Some(preview),
        variables,
        untrusted_variables: names("A"),
        removed_variables: names("B"),
        ..Source::default()
    }
}

fn host() -> HostStatus {
    HostStatus { boot_id: "boot".into(), can_reboot: true, needs_reboot: true }
}

fn reboots() -> RebootRound {
    let (node, at, serving) = (NodeId::from_bits(15), Timestamp(15), [(ServiceId::from_bits(15), 2)].into());
    RebootRound {
        started_at: at,
        ended_at: Some(at),
        generation: 15,
        is_automatic: true,
        pending: vec![node],
        current: Some(Reboot { node, boot_id: "boot".into(), since: at, returned_at: Some(at), serving }),
        done: vec!["w1".into()],
        errors: vec!["stopped".into()],
    }
}

const STEP: CanaryStep = CanaryStep { weight: 25, since: Timestamp(15) };

pub(super) fn add(harness: &mut TestHarness) {
    harness.edit_cluster(|cluster| cluster.spec.data_path.is_encryption_declined = true);
    harness.edit_cluster(|cluster| {
        (cluster.reboots, cluster.spec.reboot_window) = (Some(reboots()), "0 3 * * *".parse().ok())
    });
    let node = harness.state.nodes().find(|node| node.has_registered()).unwrap().id;
    harness.edit_node(node, |node| {
        node.activated_at = Some(Timestamp(15));
        let description = node.description.as_mut().unwrap();
        (description.host, description.is_shutting_down) = (Some(host()), true);
    });
    let mut web = Service::clone(harness.state.service_named(&name("web")).unwrap());
    Arc::make_mut(&mut web.spec).ports[0].is_filtered = true;
    Arc::make_mut(&mut web.spec).update.pause_is_explicit = true;
    web.rollout.as_mut().unwrap().rolls_back = true;
    let update = &mut Arc::make_mut(&mut web.spec).update;
    (update.canary_steps, update.canary_interval) = (vec![5, 25], Some(Duration::from_secs(30)));
    web.rollout.as_mut().unwrap().step = Some(STEP);
    web.rollout.as_mut().unwrap().unplaced = 2.try_into().ok();
    harness.change(Change::PutService(Box::new(web)));
    let service = harness.state.service_named(&name("web")).unwrap().id;
    harness.change(Change::SetMeasuredMemory { service, bytes: 320 << 20 });
    let mut shop = Stack::clone(harness.state.stack_named(&name("shop")).unwrap());
    Arc::make_mut(&mut shop.spec).variables = variables();
    harness.change(Change::PutStack(Box::new(shop)));
    let latest = harness.state.stacks().find_map(|it| Some((it.id, harness.state.latest_release(it.id)?)));
    let (stack, mut release) = latest.map(|(stack, release)| (stack, release.clone())).unwrap();
    (release.number, release.left_over) = (release.number + 1, [name("old")].into());
    release.pruned = [name("older")].into();
    harness.change(Change::AddRelease { stack, release: Box::new(release) });
    let task = harness
        .state
        .tasks()
        .find(|it| it.status.state == TaskState::Running && it.status.health.is_none())
        .unwrap();
    let health = HealthStatus { serial: 15, ready: false, message: "timeout".into(), has_failed: true };
    let (task, status) = (task.id, TaskStatus { health: Some(health.into()), ..task.status.clone() });
    harness.change(Change::ReportStatus { task, status });
    harness.change(Change::SetSource { stack: name("removed"), revision: 0, source: Some(source().into()) });
}

pub(super) fn assert_present(state: &State) {
    assert!(state.cluster().unwrap().spec.data_path.is_encryption_declined);
    let cluster = state.cluster().unwrap();
    assert_eq!((&cluster.reboots, cluster.spec.reboot_window.is_some()), (&Some(reboots()), true));
    assert!(state.nodes().any(|node| node.activated_at == Some(Timestamp(15))));
    let hosts =
        state.nodes().filter(|node| node.is_shutting_down()).map(|it| it.description.clone().unwrap().host);
    assert_eq!(Vec::from_iter(hosts), [Some(host())]);
    let web = state.service_named(&name("web")).unwrap();
    assert!(web.spec.ports[0].is_filtered && web.spec.update.pause_is_explicit);
    assert_eq!(state.measured_memory(web.id), 320 << 20);
    assert!(web.rollout.as_ref().unwrap().rolls_back);
    assert_eq!((&web.spec.update.canary_steps, web.spec.update.step_length().as_secs()), (&vec![5, 25], 30));
    assert_eq!(web.rollout.as_ref().unwrap().step, Some(STEP));
    assert_eq!(web.rollout.as_ref().unwrap().unplaced, 2.try_into().ok());
    assert!(
        state
            .stacks()
            .filter_map(|it| state.latest_release(it.id))
            .any(|it| it.left_over.contains(&name("old")) && it.pruned.contains(&name("older")))
    );
    assert!(state.tasks().any(|task| task.status.is_unhealthy()));
    assert_eq!(state.stack_named(&name("shop")).unwrap().spec.variables, variables());
    assert_eq!(Source { revision: 0, ..state.source(&name("removed")).unwrap().clone() }, source());
}
