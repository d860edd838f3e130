//! RPCs that the node itself sends to the managers, outside its session stream.

use proto::wire::{
    AttachContainerRequest, AttachedPlace, DetachContainersRequest, NetworkAddress,
    dispatcher_client::DispatcherClient,
};
use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{sync::watch, time::timeout};
use tonic::{Code, Response, Status, transport::Channel};

/// How long the managers may take: somewhat longer than a majority of them does.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(12);

/// How long a session is waited for: a daemon that has just begun, or whose manager has, finds one in that time.
const SESSION_TIME_MAX: Duration = Duration::from_secs(3);

/// The channel to the managers, while there is a session. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Uplink {
    channel: Arc<watch::Sender<Option<Channel>>>,
    is_standalone: Arc<AtomicBool>,
}

/// Why the managers have not done what they were asked for.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AskError {
    /// Nobody can be asked.
    #[error("this node cannot reach a manager")]
    CutOff,
    /// Nobody answered, or not now. They may have done it.
    #[error("the managers are unavailable: {0}")]
    Unanswered(String),
    /// The network does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The managers rejected the request.
    #[error("{0}")]
    Refused(String),
}

impl Uplink {
    /// Notes the way that there is from now on.
    pub(crate) fn set(&self, channel: Option<Channel>) {
        self.channel.send_replace(channel);
    }

    /// Records that the node is in no cluster, so that there will be no session.
    pub(crate) fn set_standalone(&self) {
        self.is_standalone.store(true, Ordering::Relaxed);
    }

    /// Whether the node is in no cluster.
    pub(crate) fn is_standalone(&self) -> bool {
        self.is_standalone.load(Ordering::Relaxed)
    }

    /// Told whenever the way changes.
    pub(crate) fn changes(&self) -> watch::Receiver<Option<Channel>> {
        self.channel.subscribe()
    }

    /// Has a container be in networks; its addresses there. If there is no session, the next one is waited for a while.
    pub(crate) async fn attach(
        &self,
        request: AttachContainerRequest,
    ) -> Result<Vec<NetworkAddress>, AskError> {
        let mut sessions = self.changes();
        // Without one it is said below that there is none.
        let _ = timeout(SESSION_TIME_MAX, sessions.wait_for(Option::is_some)).await.map(drop);
        let mut client = self.client()?;
        Ok(answered(client.attach_container(request)).await?.addresses)
    }

    /// Gives addresses of containers back; those that stay, as they are there in another edition.
    pub(crate) async fn detach(
        &self,
        request: DetachContainersRequest,
    ) -> Result<Vec<AttachedPlace>, AskError> {
        let mut client = self.client()?;
        Ok(answered(client.detach_containers(request)).await?.places)
    }

    fn client(&self) -> Result<DispatcherClient<Channel>, AskError> {
        self.channel.borrow().clone().map(DispatcherClient::new).ok_or(AskError::CutOff)
    }
}

async fn answered<T>(answer: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, AskError> {
    let late = |_| AskError::Unanswered(format!("timed out after {ANSWER_TIME_MAX:?}"));
    match timeout(ANSWER_TIME_MAX, answer).await.map_err(late)? {
        Ok(answer) => Ok(answer.into_inner()),
        Err(status) => Err(match status.code() {
            Code::NotFound => AskError::NotFound(status.message().to_owned()),
            Code::FailedPrecondition | Code::InvalidArgument => {
                AskError::Refused(status.message().to_owned())
            }
            _ => AskError::Unanswered(status.message().to_owned()),
        }),
    }
}
