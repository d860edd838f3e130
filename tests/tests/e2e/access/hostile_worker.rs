//! A machine that has joined as a worker and wants more than its own.

use super::{callers, from_node, join_token};
use anyhow::{Context, Result, bail, ensure};
use futures::stream;
use proto::model::TaskId;
use proto::wire::{
    AgentMessage, AttachContainerRequest, Heartbeat, NodeDescription, Register, ServedOutput, StatusReport,
    TaskReport, TaskState, TaskStatus, WantedAddress, agent_message::Kind,
    dispatcher_client::DispatcherClient, manager_message,
};
use std::time::Duration;
use tests::cluster::{SOON, TestCluster};
use tokio_stream::StreamExt;
use tonic::Code;

#[test]
fn a_worker_learns_and_changes_nothing_of_other_nodes_tasks() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let file = cluster.dir().join("key");
    std::fs::write(&file, "hunter2")?;
    cluster.shoal(&["secret", "create", "key", &file.display().to_string()])?;
    cluster.shoal(&["service", "create", "-q", "--name", "web", "--secret", "key", "test:1"])?;
    cluster.shoal(&["network", "create", "closed"])?;
    let running = cluster.running("web")?;
    let task = running.first().context("it runs")?.2.clone();
    let (addr, token) = (format!("{}:2377", cluster.node("m1").addr()), join_token(&cluster, "worker")?);
    from_node(&cluster, "w1", async move || converse(&addr, &token, task).await)?;
    ensure!(
        cluster.running("web")? == running,
        "the task was reported to have failed by a node that has it not"
    );
    cluster.shoal(&["node", "rm", "--force", "mallory"])?;
    cluster.finish()
}

/// Opens a session, reports another node's task as failed, and reads all that it is told until that is acknowledged.
async fn converse(addr: &str, token: &str, task: String) -> Result<()> {
    let (mallory, _) = callers::node(addr, token, "mallory").await?;
    let description = NodeDescription {
        hostname: "mallory".into(),
        feature_level: proto::feature_level::FEATURE_LEVEL,
        ..Default::default()
    };
    let register = Register { description: Some(description), ..Default::default() };
    let failed = TaskStatus { state: TaskState::Failed.into(), ..Default::default() };
    let reported = vec![TaskReport { task_id: task.clone(), status: Some(failed) }];
    let report = StatusReport { sequence: 7, tasks: reported };
    let said = [Kind::Register(register), Kind::Heartbeat(Heartbeat::default()), Kind::Report(report)];
    let said = stream::iter(said.map(|kind| AgentMessage { kind: Some(kind) })).chain(stream::pending());
    let mut dispatcher = DispatcherClient::new(mallory.channel);
    let mut told = dispatcher.session(said).await?.into_inner();
    loop {
        let message = tokio::time::timeout(SOON, told.message()).await??.context("the session ended")?;
        match message.kind {
            Some(manager_message::Kind::Ack(ack)) if ack.sequence == 7 => break,
            Some(manager_message::Kind::Assignments(told)) => {
                ensure!(told.put.is_empty() && told.payloads.is_empty(), "it was told of others' tasks");
            }
            _ => {}
        }
    }
    let wanted = WantedAddress { network: "closed".into(), ..Default::default() };
    let (container_id, name) = (TaskId::from_bits(7).to_string(), "web".to_owned());
    let request = AttachContainerRequest { container_id, name, networks: vec![wanted] };
    match dispatcher.attach_container(request).await {
        Err(refused) if refused.code() == Code::FailedPrecondition => {}
        answer => bail!("it was let into a network that is not attachable: {answer:?}"),
    }
    // It answers for a container that it was not asked for.
    let answer = ServedOutput { demand_id: task, ..Default::default() };
    let served = dispatcher.serve_container(stream::iter([answer]).chain(stream::pending()));
    match tokio::time::timeout(Duration::from_secs(10), served).await? {
        Err(refused) if refused.code() == Code::Cancelled => Ok(()),
        answer => bail!("it was let near a container: {answer:?}"),
    }
}
