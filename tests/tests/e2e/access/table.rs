//! Every call of the schema, made by every kind of caller.

use super::{callers, from_node, join_token, user_token};
use anyhow::{Context, Result, ensure};
use pki::{
    Authority, Credentials, Issue, IssueToPerson, Material, NodeIdentity, Peer, PersonIdentity, Wanted,
    request::new_key,
};
use proto::{
    model::{ClusterId, NodeId, Role, RootCa},
    wire::{
        BlobDescriptor, ExportImageRequest, ReadBlobRequest, ReceiveVolumeRequest, RemoveUserRequest,
        ReplicateBlobRequest, RepositoryFrame, RetainBlobsRequest, VolumeStep, access_client::AccessClient,
        blobs_client::BlobsClient, volume_agent_client::VolumeAgentClient,
        volume_repositories_client::VolumeRepositoriesClient, volume_step,
    },
};
use std::time::{Duration, SystemTime};
use tests::cluster::TestCluster;

/// Who may call what, as the managers' rules say.
const TABLE: &str = include_str!("../../../../manager/src/rpc/access/table.golden.txt");
/// Open to everyone.
const GET_ROOT: &str = "/shoal.v1.Ca/GetRoot";
const JOIN: &str = "/shoal.v1.Ca/Join";
/// Open to nodes whose certificates have ended.
const RENEW: &str = "/shoal.v1.Ca/Renew";
/// It takes the caller out of the cluster.
const LEAVE: &str = "/shoal.v1.Membership/Leave";

/// What users have, in the order of the table.
const USERS: [(&str, &str, &[&str]); 4] = [
    ("vera", "viewer", &[]),
    ("otto", "operator", &[]),
    ("ada", "admin", &[]),
    ("stan", "operator", &["shop"]),
];

#[test]
fn each_caller_may_make_exactly_the_calls_that_the_table_says() -> Result<()> {
    let cluster = TestCluster::start(2, 0)?;
    cluster.load_busybox()?;
    let [worker, manager] = ["worker", "manager"].map(|role| join_token(&cluster, role));
    let (worker, manager) = (worker?, manager?);
    let users = USERS.map(|(name, role, stacks)| user_token(&cluster, name, role, stacks));
    let users = users.into_iter().collect::<Result<Vec<_>>>()?;
    let root = cluster.state("m1")?.cluster().context("it has a cluster")?.root_ca.clone();
    // The first one leads, so that the second has to say on whose behalf it asks.
    let addr = format!("{}:2377", cluster.node("m2").addr());
    let found = from_node(&cluster, "m1", async move || {
        let (manager, credentials) = callers::node(&addr, &manager, "manager").await?;
        let worker = callers::node(&addr, &worker, "worker").await?.0;
        let mut all = vec![callers::stranger(&addr).await?, worker, manager];
        for node in &all[1..] {
            check_data_is_denied(node).await?;
        }
        let mut certificates = Vec::new();
        for token in &users {
            certificates.push(callers::certificate(&addr, token).await?);
        }
        call_late(&addr, &root, credentials.identity(), &certificates[0]).await?;
        for certificate in &certificates {
            all.push(callers::certified(&addr, certificate).await?);
        }
        // One of the calls has the root certificate rotated, after which tokens and new connections would need the next one.
        let mut bearers = Vec::new();
        for token in &users {
            let bearer = callers::bearer(&addr, token).await?;
            bearer.call(GET_ROOT).await?;
            bearers.push(bearer);
        }
        let table = table_of(&all).await?;
        for path in paths() {
            for (certified, bearer) in all[3..].iter().zip(&bearers) {
                ensure!(
                    certified.may(&path).await? == bearer.may(&path).await?,
                    "{path}: the token is another user's"
                );
            }
        }
        // Both have left with their last call. Managers of an earlier group may learn that there is a later one.
        let open = [GET_ROOT, "/shoal.v1.Backups/GetGeneration"];
        for (former, open) in all[1..3].iter().zip([&open[..1], &open]) {
            check_data_is_denied(former).await?;
            // Membership is checked by the leader, which these handlers ask after they have parsed the request.
            let services = ["/shoal.v1.Blobs/", "/shoal.v1.VolumeAgent/", "/shoal.v1.VolumeRepositories/"];
            let asks_leader = |path: &str| {
                services.iter().any(|service| path.starts_with(service)) && !path.ends_with("/ExportImage")
            };
            for path in paths().filter(|path| !asks_leader(path)) {
                ensure!(
                    former.may(&path).await? == open.contains(&path.as_str()),
                    "{path}, by a node that was removed"
                );
            }
        }
        let mut admin = AccessClient::new(all[5].channel.clone());
        admin.remove_user(RemoveUserRequest { user: USERS[1].0.to_owned() }).await?;
        for path in paths() {
            for removed in [&all[4], &bearers[1]] {
                let is_open = [GET_ROOT, JOIN].contains(&path.as_str());
                ensure!(is_open || !removed.may(&path).await?, "{path}, by a user who was removed");
            }
        }
        ensure!(call_from_elsewhere(&addr).await.is_err(), "another cluster's certificate was taken");
        Ok(table)
    })?;
    let row = |line: &str| {
        let row = line.split_whitespace().collect::<Vec<_>>().join(" ");
        // The empty request names no volume of the last caller's stack. `volumes::` makes these calls for one that does.
        if ["Inventory/RemoveClusterVolume ", "Inventory/AdoptVolume "]
            .iter()
            .any(|call| row.starts_with(call))
        {
            return format!("{}-", row.trim_end_matches("yes"));
        }
        // These handlers also require a member of the Raft group, and this test's manager has only the certificate.
        if row.starts_with("BuildRelay/") { row.replace("yes", "-") } else { row }
    };
    let expected: Vec<String> = TABLE.lines().map(row).collect();
    ensure!(found == expected[1..], "the managers do not do as their rules say:\n{}", found.join("\n"));
    cluster.finish()
}

/// The calls that managers serve, in the table's order, but the one last that ends the caller's membership.
fn paths() -> impl Iterator<Item = String> {
    let of_table = TABLE.lines().skip(1).filter_map(|line| line.split_whitespace().next());
    let all = of_table.map(|call| format!("/shoal.v1.{call}")).filter(|path| path != LEAVE);
    all.chain([LEAVE.to_owned()])
}

async fn table_of(callers: &[callers::Caller]) -> Result<Vec<String>> {
    let of_nodes = ["shoal.v1.NodeLocal", "shoal.v1.NodeBackups", "shoal.v1.NodePlugins"];
    for method in proto::wire::methods().iter().filter(|method| of_nodes.contains(&method.service)) {
        for caller in callers {
            let code = caller.call(&format!("/{}/{}", method.service, method.name)).await?;
            ensure!(code == tonic::Code::FailedPrecondition, "{}: {code:?} over the network", method.name);
        }
    }
    let mut lines = Vec::new();
    for path in paths() {
        let mut line = path.trim_start_matches("/shoal.v1.").to_owned();
        for caller in callers {
            line.push_str(if caller.may(&path).await? { " yes" } else { " -" });
        }
        lines.push(line);
    }
    // Back to its place.
    let place = TABLE.lines().skip(1).position(|line| line.starts_with("Membership/Leave"));
    let leave = lines.pop().unwrap_or_default();
    lines.insert(place.unwrap_or_default(), leave);
    Ok(lines)
}

/// Checks that valid requests for blobs and volumes are denied to a node that is not the leader and has no grant.
async fn check_data_is_denied(node: &callers::Caller) -> Result<()> {
    let mut client = BlobsClient::new(node.channel.clone());
    let blob = Some(BlobDescriptor { digest: format!("sha256:{}", "0".repeat(64)), size_bytes: 1 });
    let export = ExportImageRequest { reference: "test:1".to_owned(), ..Default::default() };
    let mut agent = VolumeAgentClient::new(node.channel.clone());
    let mut repositories = VolumeRepositoriesClient::new(node.channel.clone());
    let receive =
        ReceiveVolumeRequest { operation: "1".to_owned(), volume: "db".to_owned(), ..Default::default() };
    let open = RepositoryFrame { repository: "volumes/db-1".to_owned(), ..Default::default() };
    let step = VolumeStep { kind: Some(volume_step::Kind::Probe(Default::default())), ..Default::default() };
    let errors = [
        agent.run_volume_step(step).await.err(),
        agent.receive_volume(futures::stream::iter([receive])).await.err(),
        repositories.open_repository(futures::stream::iter([open])).await.err(),
        client.read_blob(ReadBlobRequest { blob: blob.clone(), offset: 0 }).await.err(),
        client.replicate_blob(ReplicateBlobRequest { blob }).await.err(),
        client.retain_blobs(RetainBlobsRequest::default()).await.err(),
        client.export_image(export).await.err(),
    ];
    let is_denied = |error: &tonic::Status| error.code() == tonic::Code::PermissionDenied;
    ensure!(errors.iter().all(|error| error.as_ref().is_some_and(is_denied)), "{errors:#?}");
    Ok(())
}

/// What somebody has to show for whom this authority has signed.
async fn signed(addr: &str, root: &RootCa, wanted: impl Into<Wanted>) -> Result<Material> {
    let key = new_key()?;
    let cert_pem = Authority::load(root)?.sign(&key.csr_pem, wanted)?;
    Ok(Material { cert_pem, key_pem: key.key_pem, root_pem: callers::root(addr).await? })
}

/// A node's connection with this certificate.
fn node(addr: &str, material: Material) -> Result<callers::Caller> {
    let channel = pki::channel(addr, Peer::AnyManager, &Credentials::new(material)?)?;
    Ok(callers::Caller { channel, token: None })
}

/// Calls by a node and a person whose certificates have ended: the node may ask for another one, the person is not let in.
async fn call_late(addr: &str, root: &RootCa, of_node: NodeIdentity, of_person: &Material) -> Result<()> {
    let (now, life) = (SystemTime::now() - Duration::from_secs(48 * 3600), Duration::from_secs(3600));
    let NodeIdentity { node: id, role, cluster, .. } = of_node;
    let late = node(addr, signed(addr, root, Issue { node: id, role, cluster, life, now }).await?)?;
    for path in paths() {
        ensure!(late.may(&path).await? == (path == RENEW), "{path}, by a node whose certificate has ended");
    }
    let PersonIdentity { person, cluster, .. } =
        PersonIdentity::of_pem(&of_person.cert_pem).context("it is a person's")?;
    let late = signed(addr, root, IssueToPerson { person, cluster, life, now }).await?;
    // A caller may learn that only when it says something.
    let called = match callers::certified(addr, &late).await {
        Ok(late) => late.call(GET_ROOT).await,
        Err(refused) => Err(refused),
    };
    ensure!(called.is_err(), "a person's certificate was taken that has ended");
    Ok(())
}

/// A call by a manager of a cluster with the same names and another root.
async fn call_from_elsewhere(addr: &str) -> Result<()> {
    let issue = Issue {
        node: NodeId::from_bits(1),
        role: Role::Manager,
        cluster: ClusterId::from_bits(1),
        life: Duration::from_secs(3600),
        now: SystemTime::now(),
    };
    let other = signed(addr, &Authority::create(SystemTime::now())?, issue).await?;
    node(addr, other)?.call(GET_ROOT).await.map(drop)
}
