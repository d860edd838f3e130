//! Connections to a container's ports from inside its network, where nothing is in between.

use super::{Containers, refusal, say};
use futures::{Stream, StreamExt};
use proto::{
    blocking,
    error_chain::Chain,
    model::{TaskId, TaskNetwork, TaskState},
    wire::{
        ContainerInput, ContainerOutput, ContainerRefusal, ForwardRequest, ProgramEnded, ProgramStarted,
        container_input, container_output::Kind,
    },
};
use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpSocket, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::mpsc,
    time::timeout,
};
use worker_network::Namespace;

/// How much is read from a connection at once.
const CHUNK: usize = 64 << 10;
/// How long a program may take to accept a connection.
const CONNECT_MAX: Duration = Duration::from_secs(10);

impl Containers {
    /// Joins who asks with a port of a container, until both have said all.
    pub(super) async fn forward(
        &self,
        task: TaskId,
        ForwardRequest { port }: ForwardRequest,
        inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        let port = u16::try_from(port).ok().filter(|&port| port > 0);
        let port = port.ok_or_else(|| refusal("invalid port: expected 1 to 65535".to_owned()))?;
        let connected = timeout(CONNECT_MAX, self.connect(task, port)).await;
        let connection = connected.unwrap_or_else(|_| Err(format!("timed out after {CONNECT_MAX:?}")));
        let connection = connection.map_err(|reason| {
            refusal(format!("cannot connect to port {port} of container {task}: {reason}"))
        })?;
        say(outputs, Kind::Started(ProgramStarted { task_id: task.to_string(), pid: 0 })).await;
        let (said, hears) = connection.into_split();
        tokio::select! {
            _ = async { tokio::join!(tell(said, outputs), hand_on(inputs, hears)) } => {}
            () = outputs.closed() => {}
        }
        say(outputs, Kind::Ended(ProgramEnded { code: 0 })).await;
        Ok(())
    }

    async fn connect(&self, task: TaskId, port: u16) -> Result<TcpStream, String> {
        let runs = matches!(self.0.board.state(task), Some(TaskState::Starting | TaskState::Running));
        let node = self.0.node.clone();
        let find = move || {
            node.ledger.task(task)?.map_or(Ok(None), |known| node.ledger.task(known.network_holder()))
        };
        let known = blocking(find).await.map_err(|error| Chain(&error).to_string())?;
        let Some(known) = known.filter(|_| runs) else {
            return Err("it is no longer running on this node".to_owned());
        };
        let network = &self.0.node.network;
        let attachment = network.attachment(&known.id.to_string());
        let namespace = match &attachment {
            Some(attachment) => {
                Namespace::open(&attachment.netns).map_err(|error| Chain(&error).to_string())?
            }
            None if known.spec.task.network == TaskNetwork::Host => network.host().clone(),
            // It is ending. What listens on the node's own loopback is not its.
            None => return Err("it no longer has a network".to_owned()),
        };
        // Programs that listen everywhere are found on the loopback, and so are those that listen only there.
        let loopback: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        let own =
            attachment.iter().flat_map(|attachment| attachment.external_addresses()).map(|own| own.address);
        let mut refused = String::new();
        for address in loopback.into_iter().chain(own) {
            let make = move || if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
            let socket = namespace.run(make).await.map_err(|error| Chain(&error).to_string())?;
            let connected = match socket {
                Ok(socket) => socket.connect(SocketAddr::new(address, port)).await,
                Err(error) => Err(error),
            };
            match connected {
                Ok(connection) => return Ok(connection),
                Err(error) if refused.is_empty() => refused = error.to_string(),
                Err(_) => {}
            }
        }
        Err(refused)
    }
}

/// Tells what the program says, to its end.
async fn tell(mut said: OwnedReadHalf, outputs: &mpsc::Sender<ContainerOutput>) {
    let mut chunk = vec![0; CHUNK];
    loop {
        // A connection that breaks has said all that can be had of it.
        let length = said.read(&mut chunk).await.unwrap_or(0);
        if !say(outputs, Kind::Stdout(chunk[..length].to_vec())).await || length == 0 {
            return;
        }
    }
}

/// Hands on what is said to the program, to its end or until it does not hear any more.
async fn hand_on(mut inputs: impl Stream<Item = ContainerInput> + Unpin, mut hears: OwnedWriteHalf) {
    while let Some(ContainerInput { kind: Some(container_input::Kind::Stdin(piece)) }) = inputs.next().await {
        if hears.write_all(&piece).await.is_err() {
            return;
        }
    }
    // Dropped, it would do the same.
    let _ = hears.shutdown().await;
}
