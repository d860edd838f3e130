//! Images on their way between nodes, each of which has its own image store.

use crate::{
    access::{
        callers, from_node, join_token,
        people::{done, refused},
        user_token,
    },
    images::registry::Registry,
};
use anyhow::{Context, Result, ensure};
use manager_core::state::records::catalog::ImageName;
use proto::{
    model::NodeId,
    wire::{
        BlobDescriptor, ExportImageRequest, ReadBlobRequest, RetainBlobsRequest, blobs_client::BlobsClient,
    },
};
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    process::Command,
};
use tests::{
    cluster::{SOON, TestCluster, program},
    docker_clients::{docker, docker_clients},
    images,
};
use tonic::Code;

const MANAGERS: [&str; 3] = ["m1", "m2", "m3"];
/// A constraint that no node satisfies. A service with it publishes its image, and starts no task.
const NOWHERE: &str = "node.hostname==none";

/// Writes an archive of an image whose only layer has the file `/version`.
fn archive(cluster: &TestCluster, name: &str, version: &str) -> Result<PathBuf> {
    let path = cluster.dir().join(format!("{version}.tar"));
    let mut layer = images::busybox_layer()?;
    images::append(&mut layer, "version", 0o644, version.as_bytes())?;
    let config = json!({ "Cmd": ["sleep", "1000000"], "StopSignal": "SIGKILL" });
    images::archive(&path, name, &layer.into_inner()?, config)?;
    Ok(path)
}

fn load(cluster: &TestCluster, node: &str, name: &str, version: &str) -> Result<()> {
    let path = archive(cluster, name, version)?.display().to_string();
    cluster.shoal_on(node, &["image", "load", "-q", "-i", &path]).map(drop)
}

/// Runs a command line on a node.
fn shoal(cluster: &TestCluster, node: &str, line: &str) -> Result<String> {
    cluster.shoal_on(node, &line.split_whitespace().collect::<Vec<_>>())
}

/// Returns the same version for every node of the cluster.
fn everywhere(cluster: &TestCluster, version: &str) -> BTreeMap<String, String> {
    cluster.names().into_iter().map(|node| (node, version.to_owned())).collect()
}

fn only_on(node: &str, version: &str) -> BTreeMap<String, String> {
    [(node.to_owned(), version.to_owned())].into()
}

/// Waits until a service runs on exactly these nodes, with these versions of its image.
fn await_versions(
    cluster: &TestCluster,
    via: &str,
    service: &str,
    expected: &BTreeMap<String, String>,
) -> Result<()> {
    cluster.wait_until(&format!("{service} runs as {expected:?}"), 2 * SOON, || {
        let (pids, mut found) = (cluster.processes(via, service)?, BTreeMap::new());
        for (_, node, task) in cluster.running_via(via, service)? {
            let pid = pids.get(&task).context("a task has just started")?;
            found.insert(node, fs::read_to_string(format!("/proc/{pid}/root/version"))?);
        }
        ensure!(
            found == *expected,
            "{found:?}\n{}",
            shoal(cluster, via, &format!("service ps --no-trunc {service}"))?
        );
        Ok(true)
    })
}

fn await_task_error(cluster: &TestCluster, service: &str, error: &str) -> Result<()> {
    cluster.wait_until(&format!("a task of {service} reports `{error}`"), SOON, || {
        let tasks = cluster.shoal(&["service", "ps", "--no-trunc", service])?;
        ensure!(tasks.contains(error), "{tasks}");
        Ok(true)
    })
}

fn has_logged(cluster: &TestCluster, node: &str, message: &str) -> Result<bool> {
    Ok(fs::read_to_string(cluster.node(node).log())?.contains(message))
}

/// Returns the names of the nodes by ID.
fn node_names(cluster: &TestCluster) -> Result<BTreeMap<NodeId, String>> {
    let id_of = |node: &str| shoal(cluster, node, "info --format {{.Swarm.NodeID}}");
    cluster.names().into_iter().map(|node| Ok((id_of(&node)?.trim().parse()?, node))).collect()
}

/// Returns the blobs of an image in the catalog, largest first, each with the nodes that are listed as its replicas.
fn blobs(cluster: &TestCluster, via: &str, image: &str) -> Result<Vec<(BlobDescriptor, BTreeSet<NodeId>)>> {
    let (state, name) = (cluster.state(via)?, ImageName::parse(image).context("invalid image name")?);
    let catalog = state.catalog();
    let Some((manifest, _)) = catalog.resolve(&name) else { return Ok(Vec::new()) };
    let mut blobs = Vec::new();
    for digest in catalog.repositories[&name.repository].closure(manifest) {
        let blob = &catalog.blobs[digest];
        blobs.push((
            BlobDescriptor { digest: digest.to_string(), size_bytes: blob.size },
            blob.replicas.clone(),
        ));
    }
    blobs.sort_by_key(|(blob, _)| std::cmp::Reverse(blob.size_bytes));
    Ok(blobs)
}

fn replica_file(cluster: &TestCluster, node: &str, blob: &BlobDescriptor) -> PathBuf {
    cluster.node(node).data_dir().join("replicas/blobs").join(&blob.digest)
}

/// Waits until three of `nodes` have each blob of an image, in the catalog and on disk. Returns the image's layer.
fn await_three_copies(
    cluster: &TestCluster,
    via: &str,
    image: &str,
    nodes: &BTreeMap<NodeId, String>,
) -> Result<BlobDescriptor> {
    let mut found = Vec::new();
    cluster.wait_until(&format!("{image} has three copies"), 2 * SOON, || {
        found = blobs(cluster, via, image)?;
        ensure!(found.len() == 3, "expected a manifest, a config and a layer: {found:?}");
        for (blob, replicas) in &found {
            let listed = replicas.iter().filter_map(|id| nodes.get(id));
            let holders: Vec<_> = listed.filter(|node| replica_file(cluster, node, blob).exists()).collect();
            ensure!(holders.len() == 3, "{} is on {holders:?}", blob.digest);
        }
        Ok(true)
    })?;
    Ok(found.swap_remove(0).0)
}

#[test]
fn an_image_loaded_on_one_manager_runs_on_every_node() -> Result<()> {
    let cluster = TestCluster::start(3, 2)?;
    let statuses = cluster.shoal(&["node", "ls", "--format", "{{.ManagerStatus}} {{.Hostname}}"])?;
    let manager =
        |status| statuses.lines().find_map(|line| line.strip_prefix(status)).context(statuses.clone());
    let (leader, follower) = (manager("Leader ")?, manager("Reachable ")?);
    let publications = |image: &str| -> Result<Vec<String>> {
        let audit = cluster.shoal(&["swarm", "audit", "--format", "{{.User}} {{.Call}} {{.Objects}}"])?;
        let object = format!(" image docker.io/library/{image}@sha256:");
        Ok(audit.lines().filter_map(|line| Some(line.split_once(&object)?.0.to_owned())).collect())
    };

    load(&cluster, follower, "app:1", "first")?;
    ensure!(shoal(&cluster, "w1", "image ls -q")?.is_empty(), "the nodes share an image store");
    ensure!(publications("app:1")?.is_empty(), "loading alone published the image");
    shoal(
        &cluster,
        follower,
        "service create -d --no-resolve-image --name app --mode global --update-parallelism 0 app:1",
    )?;
    await_versions(&cluster, leader, "app", &everywhere(&cluster, "first"))?;
    shoal(&cluster, follower, "service update -d --label-add unchanged=image app")?;
    let records = publications("app:1")?;
    ensure!(records == ["root CreateService"], "{records:?}");

    // A reloaded tag reaches new tasks, except on a node that has its own image under that tag.
    load(&cluster, "w1", "app:1", "own")?;
    load(&cluster, follower, "app:1", "second")?;
    shoal(&cluster, follower, "service update -d --force app")?;
    let mut expected = everywhere(&cluster, "second");
    expected.extend(only_on("w1", "own"));
    await_versions(&cluster, leader, "app", &expected)?;
    ensure!(publications("app:1")?.len() == 2, "the reloaded image was not audited");
    let warning = "the image loaded on this node differs from the cluster's";
    cluster.wait_until("w1 warns of its image", SOON, || has_logged(&cluster, "w1", warning))?;
    ensure!(!has_logged(&cluster, "w2", warning)? && !has_logged(&cluster, follower, warning)?);

    // A pinned tag overrides the node's own image.
    shoal(&cluster, follower, "service update -d --force --image app:1 app")?;
    await_versions(&cluster, leader, "app", &everywhere(&cluster, "second"))?;

    // A worker's image stays on that worker.
    let local = "shoal.internal/local:1";
    load(&cluster, "w1", local, "local")?;
    let create =
        "service create -d --no-resolve-image --name local --mode global --constraint node.role==worker";
    shoal(&cluster, leader, &format!("{create} {local}"))?;
    await_task_error(&cluster, "local", "not found in the cluster")?;
    await_versions(&cluster, leader, "local", &only_on("w1", "local"))?;
    ensure!(blobs(&cluster, leader, local)?.is_empty(), "a worker's image was published");
    shoal(&cluster, leader, "service rm local")?;

    if let Some(client) = docker_clients()?.first() {
        let ask = |args: &[&str]| docker(client, &cluster.node(leader).docker_socket(), args);
        let file = cluster.dir().join("compose.yaml");
        fs::write(&file, "version: '3.8'\nservices: {web: {image: 'site:1', deploy: {mode: global}}}")?;
        ask(&["load", "-i", &archive(&cluster, "site:1", "docker")?.display().to_string()])?;
        ask(&["stack", "deploy", "-c", &file.display().to_string(), "shop"])?;
        await_versions(&cluster, leader, "shop_web", &everywhere(&cluster, "docker"))?;
        ensure!(publications("site:1")?.len() == 1, "Docker's image was not audited");
    }

    check_certificate_is_not_enough(&cluster, [leader, follower, "w2"], "app:1")?;
    cluster.finish()
}

/// Joins as a worker without tasks, and checks that nodes which have an image neither send it nor delete it.
fn check_certificate_is_not_enough(cluster: &TestCluster, holders: [&str; 3], image: &str) -> Result<()> {
    let names = node_names(cluster)?;
    let layer = await_three_copies(cluster, "m1", image, &names)?;
    let addr_of = |node: &str| format!("{}:2377", cluster.node(node).addr());
    let holders = names.iter().filter(|(_, name)| holders.contains(&name.as_str()));
    let holders: Vec<_> = holders.map(|(id, name)| (*id, addr_of(name))).collect();
    let (manager, token) = (addr_of("m1"), join_token(cluster, "worker")?);
    from_node(cluster, "w1", async move || {
        let (_, credentials) = callers::node(&manager, &token, "idle").await?;
        for (id, addr) in holders {
            let mut client = BlobsClient::new(pki::channel(&addr, pki::Peer::Node(id), &credentials)?);
            let read = client.read_blob(ReadBlobRequest { blob: Some(layer.clone()), offset: 0 }).await.err();
            let retained = client.retain_blobs(RetainBlobsRequest::default()).await.err();
            let absent = ExportImageRequest { reference: "absent:1".to_owned(), ..Default::default() };
            let exported = client.export_image(absent).await.err();
            for error in [read, retained, exported] {
                let code = error.as_ref().map(tonic::Status::code);
                ensure!(code == Some(Code::PermissionDenied), "{addr}: {error:?}");
            }
        }
        Ok(())
    })?;
    cluster.shoal(&["node", "rm", "--force", "idle"]).map(drop)
}

#[test]
fn the_cluster_pulls_an_external_image_once_and_shares_it_only_with_the_same_credentials() -> Result<()> {
    let cluster = TestCluster::start_with(1, 4, &["--insecure-registry", "10.0.0.0/8"])?;
    let host = format!("{}:5000", cluster.node("m1").addr());
    let registry = Registry::start(&cluster)?;
    for name in ["public", "private"] {
        registry.push(&cluster, &archive(&cluster, "app:1", name)?, &format!("{name}:1"))?;
    }

    // Resolving the tag reads the config too, so downloads are counted from the end of `service create`.
    let create = format!("service create -d --mode global --constraint {NOWHERE}");
    let start_everywhere = |registry: &Registry, name: &str| -> Result<()> {
        let before = registry.blob_downloads(name)?.len();
        shoal(&cluster, "m1", &format!("service update -d --constraint-rm {NOWHERE} {name}"))?;
        await_versions(&cluster, "m1", name, &everywhere(&cluster, name))?;
        let downloads = registry.blob_downloads(name)?.split_off(before);
        // The update itself may read the config first, for the image's volumes.
        let pulled =
            if downloads.len() == 3 && downloads[0] == downloads[1] { &downloads[1..] } else { &downloads };
        let is_once = pulled.len() == 2 && pulled[0] != pulled[1];
        ensure!(
            is_once,
            "expected one download of the config and one of the layer: {downloads:#?}{}",
            cluster.logs()
        );
        Ok(())
    };
    shoal(&cluster, "m1", &format!("{create} --name public {host}/public:1"))?;
    start_everywhere(&registry, "public")?;

    drop(registry);
    let registry = Registry::private(&cluster)?;
    let auths = json!({ "auths": { &host: { "auth": "ZXZlOmh1bnRlcjI=" } } });
    fs::write(cluster.dir().join("config.json"), auths.to_string())?;
    let with_credentials = |line: &str| -> Result<()> {
        let output = Command::new(program()?)
            .args(line.split_whitespace())
            .env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display()))
            .env("DOCKER_CONFIG", cluster.dir())
            .output()?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    };
    let on = |node: &str| format!("service create -d --constraint node.hostname=={node}");
    with_credentials(&format!("{} --with-registry-auth --name first {host}/private:1", on("w1")))?;
    await_versions(&cluster, "m1", "first", &only_on("w1", "private"))?;
    let pinned =
        shoal(&cluster, "m1", "service inspect --format {{.Spec.TaskTemplate.ContainerSpec.Image}} first")?;
    ensure!(pinned.contains("@sha256:"), "{pinned}");

    shoal(&cluster, "m1", &format!("{} --name anonymous {pinned}", on("w2")))?;
    await_task_error(&cluster, "anonymous", "denied access")?;
    shoal(&cluster, "m1", "service rm anonymous")?;
    let images = shoal(&cluster, "w2", "image ls --format {{.Repository}}")?;
    ensure!(!images.contains("private"), "{images}");

    let before = registry.blob_downloads("private")?;
    with_credentials(&format!(
        "{} --with-registry-auth --no-resolve-image --name second {pinned}",
        on("w3")
    ))?;
    await_versions(&cluster, "m1", "second", &only_on("w3", "private"))?;
    let after = registry.blob_downloads("private")?;
    // The manager reads the config, which is the first download, for the image's volumes.
    let is_config = |digest: &String| before.first() == Some(digest);
    ensure!(
        after.len() <= before.len() + 1 && after[before.len()..].iter().all(is_config) && !before.is_empty(),
        "w3 did not get the blobs from w1: {after:#?}"
    );

    // w1 has the image, and would run it without credentials.
    let token = user_token(&cluster, "stan", "operator", &["shop"])?;
    done(
        &cluster,
        &format!("context create --host {}:2377 --token {token} stan", cluster.node("m1").addr()),
    )?;
    let create = format!(
        "-c stan {} --label com.docker.stack.namespace=shop --name shop_app {}",
        on("w1"),
        pinned.trim()
    );
    refused(&cluster, &create, "cannot verify your access")?;
    with_credentials(&format!("registry login {host}"))?;
    done(&cluster, &create)?;
    done(&cluster, &format!("-c stan service update -d --image {host}/private:1 shop_app"))?;
    let inspect = "service inspect --format {{.Spec.TaskTemplate.ContainerSpec.Image}} shop_app";
    ensure!(shoal(&cluster, "m1", inspect)? == pinned, "the tag was not pinned through a context");
    refused(
        &cluster,
        &format!("-c stan service update -d --image {host}/absent:1 shop_app"),
        "cannot verify your access",
    )?;
    refused(&cluster, "-c stan service update -d --no-resolve-image --image a shop_app", "any image's ID")?;
    cluster.finish()
}

#[test]
fn images_start_although_firewalls_close_the_port_of_workers() -> Result<()> {
    let cluster = TestCluster::start_with(1, 3, &["--insecure-registry", "10.0.0.0/8"])?;
    let firewall = "nft 'add table inet closed; add chain inet closed input { type filter hook input priority 0; }; \
                    add rule inet closed input tcp dport 2377 drop'";
    for worker in ["w1", "w2", "w3"] {
        cluster.sh_on(worker, "host", firewall)?;
    }
    let registry = Registry::start(&cluster)?;
    registry.push(&cluster, &archive(&cluster, "app:1", "external")?, "app:1")?;
    load(&cluster, "m1", "app:1", "loaded")?;

    let external = format!("{}:5000/app:1", cluster.node("m1").addr());
    shoal(&cluster, "m1", &format!("service create -d --mode global --name external {external}"))?;
    shoal(&cluster, "m1", "service create -d --mode global --name loaded app:1")?;
    for service in ["external", "loaded"] {
        await_versions(&cluster, "m1", service, &everywhere(&cluster, service))?;
        let states = shoal(&cluster, "m1", &format!("service ps --format {{{{.CurrentState}}}} {service}"))?;
        ensure!(
            states.lines().all(|state| state.starts_with("Running")),
            "a task of {service} failed: {states}"
        );
    }
    cluster.finish()
}

#[test]
fn an_image_survives_a_corrupt_replica_and_the_loss_of_the_node_that_published_it() -> Result<()> {
    let cluster = TestCluster::start(3, 2)?;
    let mut names = node_names(&cluster)?;
    let [corrupt, survivor, publisher] = MANAGERS;
    for name in ["damaged", "orphan"] {
        load(&cluster, publisher, &format!("{name}:1"), name)?;
        let create = format!("service create -d --mode global --constraint {NOWHERE} --name {name} {name}:1");
        shoal(&cluster, publisher, &create)?;
    }
    let update = |arguments: &str| shoal(&cluster, survivor, &format!("service update -d {arguments}"));

    let layer = await_three_copies(&cluster, survivor, "damaged:1", &names)?;
    let file = replica_file(&cluster, corrupt, &layer);
    let mut bytes = fs::read(&file)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&file, bytes)?;
    await_three_copies(&cluster, survivor, "orphan:1", &names)?;
    // The choice of a source depends on load, so w1 cannot connect to the others until it has tried the corrupt one.
    let firewall = format!(
        "nft 'add table inet closed; add chain inet closed output {{ type filter hook output priority 0; }}; \
         add rule inet closed output ip daddr != {} tcp dport 2377 tcp flags syn / syn,ack reject with tcp reset'",
        cluster.node(corrupt).addr()
    );
    cluster.sh_on("w1", "host", &firewall)?;
    update(&format!("--constraint-rm {NOWHERE} --constraint-add node.hostname==w1 damaged"))?;
    cluster.wait_until("w1 rejects the corrupt blob", SOON, || {
        has_logged(&cluster, "w1", "node sent a corrupt blob")
    })?;
    cluster.sh_on("w1", "host", "nft delete table inet closed")?;
    await_versions(&cluster, survivor, "damaged", &only_on("w1", "damaged"))?;
    update("--constraint-rm node.hostname==w1 damaged")?;
    await_versions(&cluster, survivor, "damaged", &everywhere(&cluster, "damaged"))?;
    ensure!(has_logged(&cluster, corrupt, "deleted a corrupt replica")?, "{corrupt} trusted its own replica");

    // The power fails as soon as a push is acknowledged.
    let pushed = "shoal.internal/pushed:1";
    load(&cluster, publisher, pushed, "pushed")?;
    shoal(
        &cluster,
        survivor,
        &format!(
            "service create -d --no-resolve-image --mode global --constraint {NOWHERE} --name pushed {pushed}"
        ),
    )?;
    shoal(&cluster, publisher, &format!("image push {pushed}"))?;
    cluster.on(cluster.node(publisher).power_off())?;
    cluster.wait_until("the service is updated", SOON, || {
        update(&format!("--constraint-rm {NOWHERE} orphan")).map(|_| true)
    })?;
    update(&format!("--constraint-rm {NOWHERE} pushed"))?;
    for service in ["orphan", "pushed"] {
        let mut expected = everywhere(&cluster, service);
        expected.remove(publisher);
        await_versions(&cluster, survivor, service, &expected)?;
    }
    names.retain(|_, name| name != publisher);
    await_three_copies(&cluster, survivor, "orphan:1", &names)?;
    cluster.finish()
}

#[test]
fn a_task_whose_image_other_nodes_have_starts_without_the_registry() -> Result<()> {
    let cluster = TestCluster::start_with(1, 2, &["--insecure-registry", "10.0.0.0/8"])?;
    let registry = Registry::start(&cluster)?;
    registry.push(&cluster, &archive(&cluster, "app:1", "pinned")?, "app:1")?;
    let image = format!("{}:5000/app:1", cluster.node("m1").addr());
    shoal(&cluster, "m1", &format!("service create -q --name app --constraint node.hostname==w1 {image}"))?;
    drop(registry);
    // A new leader has no record of the downloads.
    cluster.on(cluster.node("m1").kill())?;
    cluster.on(cluster.node("m1").start())?;
    cluster.wait_until("w1 is back", SOON, || {
        Ok(shoal(&cluster, "m1", "node ls")?.matches("Ready").count() == 3)
    })?;
    shoal(
        &cluster,
        "m1",
        "service update -d --constraint-rm node.hostname==w1 --constraint-add node.hostname==w2 app",
    )?;
    await_versions(&cluster, "m1", "app", &only_on("w2", "pinned"))?;
    cluster.finish()
}
