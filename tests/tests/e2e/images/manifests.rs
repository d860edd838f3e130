//! Manifests and indexes from a real registry: the node's own platform is taken, and what is made to harm it is refused.

use super::{
    content, names,
    registry::{ADDR, Registry},
    says,
};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::{cluster::TestCluster, images};

const OCI: &str = "application/vnd.oci.image";
/// This machine's processor, and another one.
const ARCHITECTURES: [&str; 2] =
    if cfg!(target_arch = "aarch64") { ["arm64", "amd64"] } else { ["amd64", "arm64"] };

/// Pushes the blobs of an image that says for which processor it is, its layer packed by zstd; returns its manifest.
fn image_for(cluster: &TestCluster, registry: &Registry, architecture: &str) -> Result<Value> {
    let layer = images::busybox_layer()?.into_inner()?;
    let mut config = images::config(&layer, json!({ "Cmd": ["echo", architecture] }));
    config["architecture"] = architecture.into();
    let blob = |kind: &str, blob| registry.push_blob(cluster, "app:1", &format!("{OCI}.{kind}"), blob);
    Ok(json!({
        "schemaVersion": 2,
        "mediaType": format!("{OCI}.manifest.v1+json"),
        "config": blob("config.v1+json", config.to_string().into_bytes())?,
        "layers": [blob("layer.v1.tar+zstd", zstd::encode_all(&layer[..], 1)?)?],
    }))
}

/// An index of these descriptors, each for a processor.
fn index(entries: impl IntoIterator<Item = (Value, &'static str)>) -> Value {
    let entries = entries.into_iter().map(|(mut entry, architecture)| {
        entry["platform"] = json!({ "os": "linux", "architecture": architecture });
        entry
    });
    json!({ "schemaVersion": 2, "mediaType": format!("{OCI}.index.v1+json"), "manifests": entries.collect::<Vec<_>>() })
}

#[test]
fn of_an_image_for_several_platforms_a_node_runs_its_own() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let [own, other] = ARCHITECTURES;
    let entry = |architecture| -> Result<_> {
        let manifest = image_for(&cluster, &registry, architecture)?;
        Ok((registry.push_manifest(&cluster, &format!("app:{architecture}"), &manifest)?, architecture))
    };
    let both = registry.push_manifest(&cluster, "app:1", &index([entry(other)?, entry(own)?]))?;
    let app = format!("{ADDR}/app:1");
    let said = cluster.shoal(&["run", "--rm", &app])?;
    ensure!(said.trim() == own, "{said}");

    // A service keeps the index, so that each node finds its own in it.
    cluster.shoal(&["service", "create", "-d", "--name", "app", "--replicas", "0", &app])?;
    let format = "{{.Spec.TaskTemplate.ContainerSpec.Image}} {{json .Spec.TaskTemplate.Placement}}";
    let shown = cluster.shoal(&["service", "inspect", "--format", format, "app"])?;
    says(&shown, &[both["digest"].as_str().unwrap_or("a digest"), own, other])?;
    cluster.finish()
}

#[test]
fn a_manifest_that_is_made_to_harm_a_node_is_refused_and_leaves_nothing() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let [own, _] = ARCHITECTURES;
    let (sound, before) = (image_for(&cluster, &registry, own)?, content(&cluster)?);
    let changed = |change: &dyn Fn(&mut Value)| {
        let mut manifest = sound.clone();
        change(&mut manifest);
        manifest
    };
    let layers = |count| changed(&|it| it["layers"] = vec![sound["layers"][0].clone(); count].into());
    let mut nested = sound.clone();
    for _ in 0..8 {
        nested = index([(registry.push_manifest(&cluster, "app:inner", &nested)?, own)]);
    }
    for (manifest, reason) in [
        (layers(5000), "the image has 5000 layers"),
        (layers(2), "lists 2 layers, but its config lists 1"),
        (changed(&|it| it["config"]["size"] = (1u64 << 40).into()), "at most 4194304 are accepted"),
        (changed(&|it| it["layers"][0]["mediaType"] = "text/plain".into()), "cannot be unpacked"),
        (nested, "nested more than 4 deep"),
    ] {
        registry.push_manifest(&cluster, "app:1", &manifest)?;
        says(&cluster.refused(&["image", "pull", "-q", &format!("{ADDR}/app:1")])?, &[reason])?;
    }
    ensure!(names(&cluster)?.is_empty(), "{:?}", names(&cluster)?);
    // What has arrived is kept for the next pull until then.
    cluster.shoal(&["image", "prune", "--force"])?;
    ensure!(content(&cluster)? == before, "{:?}", content(&cluster)?);
    cluster.finish()
}
