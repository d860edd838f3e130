//! A node that was away while all managers it knew were replaced.

use super::{become_so, is_now};
use crate::access::{callers, from_node};
use anyhow::{Result, ensure};
use proto::model::Role;
use std::net::TcpStream;
use tests::cluster::{SOON, TestCluster};

#[test]
fn a_node_that_was_away_while_all_managers_were_replaced_is_found_by_the_new_one() -> Result<()> {
    let cluster = TestCluster::start(1, 3)?;
    let away = cluster.node("w3");
    cluster.on(away.kill())?;
    cluster.shoal(&["node", "promote", "w1"])?;
    is_now(&cluster, "w1", Role::Manager)?;
    cluster.shoal_on("w1", &["node", "demote", "m1"])?;
    is_now(&cluster, "m1", Role::Worker)?;
    cluster.shoal(&["swarm", "leave"])?;
    become_so(&cluster, "w1", &[("m1", "Down"), ("w1", "Ready Reachable"), ("w2", "Ready"), ("w3", "Down")])?;
    cluster.shoal_on("w1", &["node", "rm", "m1"])?;

    // While the new manager is off, too, the node says what can be done, and is led astray by nobody.
    cluster.on(cluster.node("w1").kill())?;
    cluster.on(away.start())?;
    cluster.wait_until("the node says that it finds no manager", SOON, || {
        Ok(cluster.shoal_on("w3", &["info"])?.contains(r#"add `manager-addrs = ["HOST:2377"]` to"#))
    })?;
    let said = cluster.refused_on("w3", &["node", "ls"])?;
    ensure!(said.contains("no known manager accepts this node"), "{said}");
    let door = (away.addr(), 2377);
    // The port serves blobs over TLS until the node has lost its managers for good. Then the other worker's probe makes it
    // call back, and find no leader there.
    cluster.wait_until("it listens for probes", SOON, || {
        from_node(&cluster, "w2", async move || {
            let error = callers::root(&format!("{}:{}", door.0, door.1)).await.err();
            let code = error.and_then(|error| error.downcast_ref().map(tonic::Status::code));
            Ok(code != Some(tonic::Code::Unimplemented) && TcpStream::connect(door).is_ok())
        })
    })?;

    cluster.on(cluster.node("w1").start())?;
    become_so(&cluster, "w1", &[("w1", "Ready Reachable"), ("w2", "Ready"), ("w3", "Ready")])?;
    cluster.wait_until("it goes by the new manager", SOON, || {
        let info = cluster.shoal_on("w3", &["info"])?;
        Ok(info.contains(&format!("{}:2377", cluster.node("w1").addr())) && !info.contains("Error:"))
    })?;
    cluster.finish()
}
