//! The keys that Compose defines for containers on one engine: `container_name`, `links`, `volumes_from` and others.

use super::testing::shop_of;
use proto::wire::{StackSpec, TaskSpec};

fn file(services: &str) -> String {
    format!("services: {{{services}}}\nnetworks: {{back: {{}}, front: {{}}}}\nvolumes: {{logs: {{}}}}")
}

/// The stack with these services, and its warnings.
fn stack(services: &str) -> (StackSpec, Vec<String>) {
    let (spec, errors, warnings) = shop_of("f.yml", &[("f.yml", &file(services))]);
    assert_eq!(errors, [""; 0], "{services}");
    (spec, warnings)
}

fn task(stack: &StackSpec, key: &str) -> TaskSpec {
    let mut specs = stack.services.iter().filter_map(|service| service.spec.as_ref());
    specs.find(|spec| spec.name == format!("shop_{key}")).and_then(|spec| spec.task.clone()).unwrap()
}

fn aliases(stack: &StackSpec, key: &str) -> Vec<String> {
    task(stack, key).attachments.iter().map(|it| format!("{}={}", it.network, it.aliases.join(","))).collect()
}

fn mounts(stack: &StackSpec, key: &str) -> Vec<String> {
    let mounts = task(stack, key).container.unwrap().mounts;
    mounts
        .iter()
        .map(|it| format!("{}:{}{}", it.source, it.target, if it.read_only { ":ro" } else { "" }))
        .collect()
}

#[test]
fn container_names_and_links_become_aliases() {
    let (spec, warnings) = stack(
        "db: {image: x, container_name: my-db, networks: [back, front]}, \
         web: {image: x, links: ['db:sql', db], networks: [back]}",
    );
    assert_eq!(warnings, [""; 0]);
    assert_eq!(aliases(&spec, "db"), ["shop_back=db,my-db,sql", "shop_front=db,my-db"]);
    let dependencies: Vec<&str> = spec.services[1].depends_on.iter().map(|it| it.service.as_str()).collect();
    assert_eq!(dependencies, ["shop_db"]);
}

#[test]
fn a_name_for_several_services_is_omitted() {
    let (spec, warnings) =
        stack("a: {image: x, links: [b]}, b: {image: x, links: [a]}, c: {image: x, container_name: shop_a}");
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    for key in ["a", "b", "c"] {
        assert_eq!(aliases(&spec, key), [format!("shop_default={key}")]);
    }
    assert_eq!(spec.services.iter().flat_map(|service| &service.depends_on).count(), 1, "no cycle");
}

#[test]
fn volumes_from_copies_binds_and_volumes() {
    let (spec, warnings) = stack(
        "a: {image: x, volumes_from: ['web:ro']}, \
         data: {image: x, tmpfs: /t, volumes: ['logs:/logs', '/etc/app:/conf:ro,z', /var/my_db]}, \
         web: {image: x, volumes_from: [data], volumes: ['/srv:/logs/:Z']}",
    );
    assert_eq!(warnings, [""; 0]);
    let shared = "shop_data_anonymous_var.my-5fdb:/var/my_db";
    assert!(mounts(&spec, "data").contains(&shared.to_owned()), "{:?}", mounts(&spec, "data"));
    assert_eq!(mounts(&spec, "web")[1..], ["/etc/app:/conf:ro", shared]);
    assert_eq!(mounts(&spec, "a").iter().filter(|mount| mount.ends_with(":ro")).count(), 3);
    assert_eq!(task(&spec, "web").affinities, ["service==shop_data,weight=100"]);
}

#[test]
fn entries_that_have_no_effect_get_a_warning() {
    for (keys, expected) in [
        ("links: [gone]", "`gone` is not defined"),
        ("volumes_from: [gone]", "`gone` is not defined"),
        ("pull_policy: every_12h", "x-follow-image"),
    ] {
        let (_, warnings) =
            stack(&format!("db: {{image: x, scale: 2, volumes: [/v]}}, web: {{image: x, {keys}}}"));
        assert!(matches!(&warnings[..], [only] if only.contains(expected)), "{keys}: {warnings:?}");
    }
}

#[test]
fn a_name_that_would_not_resolve_is_an_error() {
    for (keys, expected) in [
        ("links: [db], networks: [back]", "share no network"),
        ("links: ['db:web']", "also refers to service `web`"),
    ] {
        let services = file(&format!("db: {{image: x}}, web: {{image: x, {keys}}}"));
        let (_, errors, _) = shop_of("f.yml", &[("f.yml", &services)]);
        assert!(matches!(&errors[..], [only] if only.contains(expected)), "{keys}: {errors:?}");
    }
}

#[test]
fn a_single_replica_can_have_a_fixed_address() {
    let db = |address: &str, keys: &str| {
        format!("db: {{image: x, networks: {{back: {{ipv4_address: {address}}}}}, {keys}}}")
    };
    let (spec, warnings) = stack(&db("10.9.0.5", ""));
    assert_eq!((task(&spec, "db").attachments[0].ipv4_address.as_str(), warnings.len()), ("10.9.0.5", 0));
    let (_, errors, _) = shop_of("f.yml", &[("f.yml", &file(&db("10.9.0", "")))]);
    assert!(matches!(&errors[..], [only] if only.contains("invalid IPv4 address")), "{errors:?}");
    for keys in ["scale: 2", "deploy: {mode: global}"] {
        let (_, errors, _) = shop_of("f.yml", &[("f.yml", &file(&db("10.9.0.5", keys)))]);
        assert!(matches!(&errors[..], [only] if only.contains("multiple tasks")), "{keys}: {errors:?}");
    }
}

#[test]
fn a_key_keeps_its_equals_sign() {
    let mut spec = super::testing::shop(
        "services: {web: {image: app, labels: &map {'a=b': c}, deploy: {labels: *map}, volumes: ['data:/data']}}\n\
         volumes: {data: {driver: plugin, labels: *map, driver_opts: *map}}\n\
         networks: {default: {labels: *map}}",
    );
    let service = spec.services.remove(0).spec.unwrap();
    let mut container = service.task.unwrap().container.unwrap();
    let (volume, network) = (container.mounts.remove(0).volume.unwrap(), spec.networks.remove(0));
    for map in [service.labels, container.labels, volume.labels, volume.driver_options, network.labels] {
        assert_eq!((map["a=b"].as_str(), map.get("a")), ("c", None));
    }
}
