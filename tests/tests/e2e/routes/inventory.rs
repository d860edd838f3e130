//! The Inventory service, as a remote viewer who is limited to a stack.

use super::{client::Client, create, diagnose, prepare, shoal, write};
use crate::access::{callers, from_node, user_token};
use anyhow::{Result, ensure};
use proto::wire::{
    GetCallerRequest, GetServiceCountersRequest, ListAllocationsRequest, ListClusterVolumesRequest,
    inventory_client::InventoryClient,
};
use tests::cluster::{SOON, TestCluster};
use tonic::{Code, transport::Channel};

const SHOP: &str = "
services:
  web:
    image: example:1
    configs: [{source: echo, target: /etc/nginx/nginx.conf}]
    volumes: ['data:/data']
    x-routes: ['shop.test:8080']
    deploy:
      placement: {constraints: [node.role==worker]}
      resources: {reservations: {memory: 16M}}
configs: {echo: {external: true}}
volumes: {data: {}}
";

#[test]
fn a_viewer_of_a_stack_gets_its_volumes_and_counters_and_learns_of_missing_nodes() -> Result<()> {
    let cluster = prepare(TestCluster::start(1, 1)?)?;
    diagnose(&cluster, || {
        shoal(&cluster, &format!("stack deploy -d -c {} shop", write(&cluster, "shop.yaml", SHOP)?))?;
        create(&cluster, "bank", "--mount type=volume,source=bank_data,target=/data")?;
        Client::internal(&cluster)?.await_status("https://shop.test/", 200)?;
        let token = user_token(&cluster, "vera", "viewer", &["shop"])?;
        let addr = format!("{}:2377", cluster.node("m1").addr());
        let (join_addr, join_token) = (addr.clone(), crate::access::join_token(&cluster, "worker")?);
        // This node has a certificate, and never opens a session.
        from_node(&cluster, "m1", async move || {
            callers::node(&join_addr, &join_token, "absent").await.map(drop)
        })?;
        cluster.wait_until("the inventory is complete", SOON, || {
            let (addr, token) = (addr.clone(), token.clone());
            from_node(&cluster, "m1", async move || {
                let certificate = callers::certificate(&addr, &token).await?;
                check(InventoryClient::new(callers::certified(&addr, &certificate).await?.channel)).await
            })?;
            Ok(true)
        })
    })?;
    cluster.finish()
}

async fn check(mut inventory: InventoryClient<Channel>) -> Result<()> {
    let caller = inventory.get_caller(GetCallerRequest {}).await?.into_inner();
    let user = caller.user.and_then(|user| user.spec).unwrap_or_default();
    ensure!(user.name == "vera" && user.stacks == ["shop"], "{user:?}");

    let nodes = inventory.list_allocations(ListAllocationsRequest {}).await?.into_inner().nodes;
    ensure!(
        nodes.values().map(|it| (it.running_tasks, it.reserved_memory_bytes)).eq([(1, 16 << 20)]),
        "{nodes:?}"
    );

    let listed = inventory.list_cluster_volumes(ListClusterVolumesRequest::default()).await?.into_inner();
    ensure!(
        matches!(&listed.volumes[..], [it] if it.hostname == "w1" && it.services == ["shop_web"]),
        "{listed:?}"
    );
    ensure!(matches!(&listed.failures[..], [it] if it.error.contains("no session")), "{listed:?}");

    let request = |service: &str| GetServiceCountersRequest { service: service.to_owned() };
    let counters = inventory.get_service_counters(request("shop_web")).await?.into_inner();
    let nodes = || counters.nodes.values();
    ensure!(counters.failures.is_empty(), "{counters:?}");
    ensure!(nodes().flat_map(|node| node.tasks.values()).any(|task| task.memory_bytes > 0), "{counters:?}");
    ensure!(
        nodes().flat_map(|node| node.series.values()).any(|series| series.responses[1] > 0),
        "{counters:?}"
    );
    let other = inventory.get_service_counters(request("bank")).await;
    ensure!(other.is_err_and(|status| status.code() == Code::NotFound), "another stack's service is visible");
    Ok(())
}
