//! What a node says in its session, in the words of the wire.

use crate::crowd::Crowd;
use anyhow::Result;
use proto::{
    model::{Task, TaskId, TaskState, TaskStatus},
    wire::{
        self, AgentMessage, StatusReport, TaskReport, agent_message, dispatcher_client::DispatcherClient,
    },
};
use tokio::sync::mpsc;
use tonic::transport::Channel;
use worker_core::{
    acknowledgement::{Acknowledgement, Progress},
    agent::{Assignments, Report},
};

/// A session's way to the managers.
pub struct Line {
    outbound: mpsc::Sender<AgentMessage>,
    acknowledgement: Acknowledgement,
    /// The report that is under way, and the tasks that run by it.
    reported: Option<(u64, Vec<TaskId>)>,
    /// The connection is open as long as somebody has this.
    _client: DispatcherClient<Channel>,
}

impl Line {
    /// The way that begins with this channel, over a client's connection.
    pub fn new(outbound: mpsc::Sender<AgentMessage>, client: DispatcherClient<Channel>) -> Self {
        Self { outbound, acknowledgement: Acknowledgement::default(), reported: None, _client: client }
    }

    /// Says something. What finds no place is said again: reports until they are acknowledged, heartbeats in any case.
    pub fn send(&self, kind: agent_message::Kind) {
        let _ = self.outbound.try_send(AgentMessage { kind: Some(kind) });
    }

    /// Says that the kernel has what these assignments tell of networks, which is nothing.
    pub fn carried_out(&mut self, full: bool, sequence: u64) {
        if self.acknowledgement.is_next(full, sequence) && full {
            self.acknowledgement.told(sequence, 0);
            self.acknowledgement.reached(&Progress::default());
        }
        if let Some(word) = self.acknowledgement.say() {
            self.send(agent_message::Kind::CarriedOut((&word).into()));
        }
    }

    /// Tells how tasks are.
    pub fn report(&mut self, report: &Report) {
        let runs = |(_, status): &&(TaskId, TaskStatus)| status.state == TaskState::Running;
        // An answer may be to the first of several that are the same but for what has come to run since.
        if self.reported.as_ref().is_none_or(|(sequence, _)| *sequence != report.sequence) {
            let running = report.tasks.iter().filter(runs).map(|(id, _)| *id).collect();
            self.reported = Some((report.sequence, running));
        }
        let task = |(id, status): &(TaskId, TaskStatus)| TaskReport {
            task_id: id.to_string(),
            status: Some(status.into()),
        };
        let tasks = report.tasks.iter().map(task).collect();
        self.send(agent_message::Kind::Report(StatusReport { sequence: report.sequence, tasks }));
    }

    /// The tasks that managers have written down as running with a report that they acknowledge.
    pub fn acknowledged(&mut self, sequence: u64) -> Vec<TaskId> {
        let reported = self.reported.take_if(|(reported, _)| *reported == sequence);
        reported.map(|(_, running)| running).unwrap_or_default()
    }
}

/// The tasks of assignments.
pub fn tasks(told: wire::Assignments, crowd: &Crowd) -> Result<Assignments> {
    let put = told.put.into_iter().map(|task| anyhow::Ok(crowd.shared(Task::try_from(task)?)));
    let remove = told.remove.iter().map(|id| anyhow::Ok(id.parse::<TaskId>()?));
    Ok(Assignments {
        full: told.full,
        sequence: told.sequence,
        put: put.collect::<Result<_>>()?,
        remove: remove.collect::<Result<_>>()?,
        stops_unhealthy: false,
    })
}
