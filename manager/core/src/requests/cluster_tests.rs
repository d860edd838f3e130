//! Tests of updates of the cluster's settings.

use super::*;
use crate::{
    requests::{service::Control, stack::Action},
    state::ObjectId,
    testing::{BROKEN_IMAGE, ServiceBuilder, TestHarness, network_spec, node, service, stack},
};
use proto::model::{
    BuiltinSite, ClusterSpec, EncryptionStage, ExternalAccount, FailureAction, NetworkSpec, RouteTls,
    ServiceId,
};

fn harness() -> TestHarness {
    let mut harness = TestHarness::new();
    harness.add(node(1).manager());
    harness
}

fn set(harness: &mut TestHarness, edit: impl FnOnce(&mut ClusterSpec)) -> Result<(), String> {
    let mut changed = Cluster::clone(harness.state.cluster().unwrap());
    edit(&mut changed.spec);
    let transaction = update(&harness.state, changed, harness.now).map_err(|error| error.to_string())?;
    harness.apply(&transaction);
    Ok(())
}

#[track_caller]
fn assert_rejected(harness: &mut TestHarness, edit: impl FnOnce(&mut ClusterSpec), expected: &str) {
    let message = set(harness, edit).unwrap_err();
    assert!(message.contains(expected), "{message}");
}

fn registry(host: &str) -> Option<BuiltinSite> {
    Some(BuiltinSite { host: host.parse().unwrap(), tls: RouteTls::Auto })
}

fn labelled(name: &str, host: &str) -> ServiceBuilder {
    service(name)
        .label("traefik.enable", "true")
        .label("traefik.http.routers.web.rule", &format!("Host(`{host}`)"))
        .label("traefik.http.services.web.loadbalancer.server.port", "8000")
}

fn addresses(harness: &TestHarness, id: ServiceId) -> Vec<String> {
    harness.service(id).spec.routes.iter().map(|route| route.address()).collect()
}

#[test]
fn turning_encryption_on_starts_its_first_stage() {
    let mut harness = harness();
    set(&mut harness, |spec| spec.data_path.encrypted = true).unwrap();
    let encryption = harness.state.cluster().unwrap().encryption.unwrap();
    assert_eq!(encryption.stage, EncryptionStage::Connecting);
}

#[test]
fn settings_that_conflict_with_the_state_are_rejected() {
    let mut harness = harness();
    let nginx = harness.create(service("nginx").ingress_port(443));
    assert_rejected(&mut harness, |spec| spec.edge.registry = registry("images.test"), "need port 443/tcp");
    harness.remove(nginx);
    set(&mut harness, |spec| spec.edge.shared_hosts = ["shop.test".parse().unwrap()].into()).unwrap();
    harness.create(service("web").route("shop.test", 80));
    harness.create(service("blog").route("shop.test/blog", 80));
    assert_rejected(
        &mut harness,
        |spec| spec.edge.shared_hosts.clear(),
        "cannot stop sharing host shop.test",
    );
    assert_rejected(&mut harness, |spec| spec.edge.registry = registry("shop.test"), "cannot reserve host");
    let nowhere = vec!["node.labels.zone==none".parse().unwrap()];
    assert_rejected(&mut harness, |spec| spec.edge.constraints = nowhere, "all sites would go down");
    let account = Some(ExternalAccount { id: "id".into(), secret: "eab".parse().unwrap() });
    assert_rejected(
        &mut harness,
        |spec| spec.edge.acme.external_account = account,
        "secret `eab` was not found",
    );
}

#[test]
fn labels_are_routes_exactly_while_the_setting_is_on() {
    let mut harness = harness();
    let web = harness.create(labelled("web", "shop.test"));
    assert!(addresses(&harness, web).is_empty());
    set(&mut harness, |spec| spec.edge.traefik_labels = true).unwrap();
    assert_eq!(addresses(&harness, web), ["shop.test"]);
    harness.settle();
    harness.rollback(web);
    assert_eq!(addresses(&harness, web), ["shop.test"], "the restored labels are translated too");
    harness.update(web, |spec| spec.labels = labelled("web", "store.test").build().labels);
    assert_eq!(addresses(&harness, web), ["store.test"]);
    set(&mut harness, |spec| spec.edge.traefik_labels = false).unwrap();
    assert!(!harness.state.has_sites());
}

#[test]
fn a_stack_with_translated_labels_is_unchanged_by_a_second_deployment() {
    let mut harness = harness();
    set(&mut harness, |spec| spec.edge.traefik_labels = true).unwrap();
    let shop = || stack("shop").service(labelled("shop_web", "shop.test"));
    harness.deploy(shop(), false).unwrap();
    assert!(harness.state.has_sites());
    assert_eq!(harness.deploy(shop(), false).unwrap(), [("shop_web".to_owned(), Action::None)]);
}

#[test]
fn the_translation_stays_off_while_traefik_runs_or_labels_conflict() {
    let mut harness = harness();
    let traefik = harness.create(service("traefik").ingress_port(80));
    harness.create(labelled("web", "shop.test"));
    let turn_on = |spec: &mut ClusterSpec| spec.edge.traefik_labels = true;
    assert_rejected(&mut harness, turn_on, "service `traefik` publishes it");
    harness.remove(traefik);
    harness.create(labelled("copy", "shop.test"));
    assert_rejected(&mut harness, turn_on, "host shop.test belongs to service");
}

#[test]
fn a_canceled_or_failed_update_does_not_restore_the_old_translation() {
    for (is_on, cancels) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut harness = harness();
        set(&mut harness, |spec| spec.edge.traefik_labels = !is_on).unwrap();
        let web = labelled("web", "shop.test").replicas(2).image("app:1");
        let web = harness.create(web.update(|config| config.failure_action = FailureAction::Rollback));
        harness.settle();
        let old_version = harness.service(web).task_version;
        harness.update_image(web, BROKEN_IMAGE);
        set(&mut harness, |spec| spec.edge.traefik_labels = is_on).unwrap();
        if cancels {
            harness.control(web, Control::Cancel).unwrap();
        }
        harness.settle();
        let restored = harness.service(web);
        assert_eq!(restored.spec.task.container.image, "app:1");
        assert_eq!(restored.spec.is_routed(), is_on);
        assert_ne!(restored.task_version, old_version, "tasks join or leave the ingress network");
    }
}

#[test]
fn labels_that_only_a_rollback_would_restore_are_claimed_and_translated() {
    let mut harness = harness();
    let web = harness.create(labelled("web", "shop.test"));
    let rival = harness.create(service("rival").route("shop.test", 80));
    harness.settle();
    harness.update_image(web, "app:2");
    harness.update(web, |spec| spec.labels.clear());
    let turn_on = |spec: &mut ClusterSpec| spec.edge.traefik_labels = true;
    assert_rejected(&mut harness, turn_on, "a rollback to its previous spec would fail");
    harness.remove(rival);
    set(&mut harness, turn_on).unwrap();
    harness.control(web, Control::Cancel).unwrap();
    assert_eq!(addresses(&harness, web), ["shop.test"]);
}

#[test]
fn a_concurrently_created_encrypted_network_keeps_encryption_on() {
    let mut harness = harness();
    let now = harness.now;
    harness.edit_cluster(|cluster| {
        cluster.spec.data_path.encrypted = true;
        cluster.encryption = encryption::at_init(&cluster.spec.data_path, now);
    });
    let mut changed = Cluster::clone(harness.state.cluster().unwrap());
    changed.spec.data_path.encrypted = false;
    let turn_off = update(&harness.state, changed, now).unwrap();
    let vault = harness.add_network(NetworkSpec { encrypted: true, ..network_spec("vault") });
    assert_eq!(harness.state.apply(&turn_off), Err(Refusal::InUse(ObjectId::Network(vault))));
}
