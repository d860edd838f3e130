//! Edge tasks, which have no image and get their configuration over a mounted socket.

use crate::support::{Node, script, until};
use proto::model::Task;
use std::{sync::Arc, time::Duration};
use worker::ContainerFilesError;

fn proxy() -> Task {
    let mut task = script("").image("").build();
    let spec = &mut Arc::make_mut(&mut task.spec).task;
    spec.edge = true;
    // The test binary's proxy does not handle signals.
    spec.container.stop_grace_period = Some(Duration::from_millis(1));
    task
}

async fn configure(node: &Node, version: u64) {
    node.manager.configure_proxies(version).await;
    until("the acknowledgement", || node.manager.edge_version() == Some(version)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_outlives_the_daemon_and_is_configured_by_the_next_one() {
    let (node, task) = (Node::new().await, proxy());
    let daemon = node.up().await;
    configure(&node, 1).await;
    node.manager.assign(&[&task]).await;
    let pid = node.pid_of(&task).await;
    configure(&node, 2).await;
    let files = daemon.handle.containers().files(&task.id.to_string()).await;
    assert!(matches!(files.err(), Some(ContainerFilesError::Proxy(_))));

    daemon.kill().await;
    let _daemon = node.up().await;
    configure(&node, 3).await;
    node.manager.assign(&[&task]).await;
    assert_eq!(node.pid_of(&task).await, pid);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_reaches_the_daemon_from_a_remapped_user_namespace() {
    let (mut node, task) = (Node::new().await, proxy());
    node.remap_users();
    let _daemon = node.up().await;
    configure(&node, 1).await;
    node.manager.assign(&[&task]).await;
    node.pid_of(&task).await;
    configure(&node, 2).await;
}
