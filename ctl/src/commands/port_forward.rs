//! `port-forward`.

use super::{
    Session,
    container_stream::{ContainerStream, heard, open, say},
    exec::ExecFailed,
    resolve_target,
};
use crate::{args::port_forward::PortForwardArgs, error::CliError, host::Host};
use docker_core::container::names::runs;
use proto::{
    model::Problems,
    wire::{ForwardRequest, StdinEnd, container_input, container_output::Kind, container_request::Action},
};
use std::{future::pending, io, net::SocketAddr, num::NonZeroU16, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::sleep,
};

/// How much is read from a connection at once.
const CHUNK: usize = 64 << 10;
/// How long to wait before a connection is accepted after one could not be.
const PAUSE: Duration = Duration::from_millis(100);

/// Says why a port of this machine can't be listened on.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address}: choose another port, as in 8081:80, or ':80' for any free port")]
pub struct ListenError {
    /// Where.
    pub address: SocketAddr,
    /// Why.
    #[source]
    pub source: io::Error,
}

/// What is forwarded where: a port here, zero for any, and one of the container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Ports {
    here: u16,
    there: NonZeroU16,
}

/// Accepts connections to ports of this machine, and joins each with a container, until the command is ended.
pub async fn run(session: &Session, args: PortForwardArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let ports =
        args.ports.iter().filter_map(|text| problems.take("LOCAL:REMOTE", parse(text))).collect::<Vec<_>>();
    let ports = problems.finish(ports)?;
    let task = resolve_target::one(&session.client().await?, &args.target).await?;
    if !runs(&task) {
        let reason = format!("container {} is not running: see 'shoal service ps'", args.target);
        return Err(ExecFailed::Refused { reason, code: 1 }.into());
    }
    let mut listeners = Vec::new();
    for Ports { here, there } in ports {
        let address = SocketAddr::new(args.address, here);
        let listener = TcpListener::bind(address).await.map_err(|source| ListenError { address, source })?;
        listeners.push((listener, there));
    }
    let (troubles, mut told) = mpsc::channel(1);
    for (listener, there) in listeners {
        let address = listener.local_addr().map_err(CliError::Program)?;
        session.printer.line(&format!("Forwarding from {address} -> {there}"))?;
        let way = ForwardTarget { host: session.host.clone(), target: args.target.clone(), port: there };
        tokio::spawn(accept(listener, way, troubles.clone()));
    }
    // The listeners hold the other ends, so this goes on until the process is ended.
    while let Some(trouble) = told.recv().await {
        session.printer.note(&format!("shoal: {trouble}"));
    }
    Ok(())
}

/// Says why a text names no ports.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid port mapping `{0}`: expected LOCAL:REMOTE, such as 8080:80, or one port for both")]
struct PortsError(String);

fn parse(text: &str) -> Result<Ports, PortsError> {
    let refuse = || PortsError(text.chars().take(40).collect());
    let (here, there) = text.split_once(':').unwrap_or((text, text));
    let there: NonZeroU16 = there.parse().map_err(|_| refuse())?;
    let here = if here.is_empty() { 0 } else { here.parse().map_err(|_| refuse())? };
    Ok(Ports { here, there })
}

/// Where connections go.
#[derive(Clone)]
struct ForwardTarget {
    host: Host,
    target: String,
    port: NonZeroU16,
}

async fn accept(listener: TcpListener, way: ForwardTarget, troubles: mpsc::Sender<String>) {
    loop {
        match listener.accept().await {
            Ok((connection, _)) => {
                let (way, troubles) = (way.clone(), troubles.clone());
                tokio::spawn(async move {
                    if let Err(error) = way.carry(connection).await {
                        let _ = troubles.send(error.report()).await;
                    }
                });
            }
            Err(error) => {
                let _ = troubles.send(format!("cannot accept a connection: {error}")).await;
                sleep(PAUSE).await;
            }
        }
    }
}

impl ForwardTarget {
    /// Carries what both sides say, until both have said all.
    async fn carry(&self, connection: TcpStream) -> Result<(), CliError> {
        // One of its own: a slow connection holds up no other, and a daemon that was started anew is found.
        let client = crate::client::connect(&self.host).await?;
        let wanted = Action::Forward(ForwardRequest { port: self.port.get().into() });
        let ContainerStream { inputs, mut outputs, .. } = open(&client, &self.target, wanted).await?;
        let (mut said, mut hears) = connection.into_split();
        let up = async {
            let mut chunk = vec![0; CHUNK];
            while let Ok(length @ 1..) = said.read(&mut chunk).await {
                say(&inputs, container_input::Kind::Stdin(chunk[..length].to_vec())).await;
            }
            say(&inputs, container_input::Kind::StdinEnd(StdinEnd {})).await;
            pending().await
        };
        let down = async {
            loop {
                let passed_on = match heard(&mut outputs).await? {
                    Some(Kind::Stdout(piece)) if piece.is_empty() => hears.shutdown().await,
                    Some(Kind::Stdout(piece)) => hears.write_all(&piece).await,
                    Some(Kind::Ended(_)) | None => return Ok(()),
                    Some(_) => Ok(()),
                };
                if passed_on.is_err() {
                    // Whoever connected has gone.
                    return Ok(());
                }
            }
        };
        tokio::select! {
            over = down => over,
            over = up => over,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_named_in_pairs_or_once_for_both() {
        let ports = |text: &str| parse(text).map(|Ports { here, there }| (here, there.get()));
        assert_eq!(ports("8080:80"), Ok((8080, 80)));
        assert_eq!(ports("80"), Ok((80, 80)));
        assert_eq!(ports(":80"), Ok((0, 80)));
        for bad in ["", "x", "8080:", "8080:0", "70000", "1:2:3"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
