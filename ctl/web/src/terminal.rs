//! Connects a WebSocket to a shell in a task.
//!
//! Binary messages carry the terminal's bytes. A text message is a new size from the browser, and the reason for the end
//! from the server.

use crate::{
    api,
    auth::Session,
    http::{Request, response::Response},
    params::Params,
};
use futures::{
    SinkExt, StreamExt,
    stream::{SplitSink, SplitStream},
};
use hyper::{StatusCode, upgrade::Upgraded};
use hyper_util::rt::TokioIo;
use proto::wire::{
    ContainerInput, ContainerOutput, ContainerRequest, ExecRequest, TerminalSize,
    container_input::Kind as Input, container_output::Kind as Output, container_request::Action,
};
use std::time::Duration;
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Message,
        handshake::derive_accept_key,
        protocol::{Role, WebSocketConfig},
    },
};
use tokio_util::task::TaskTracker;
use tonic::{Code, Status, Streaming};

const SHELL: [&str; 3] = ["sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"];
const MESSAGE_BYTES_MAX: usize = 64 << 10;
/// Keeps proxies from closing an idle terminal.
const PING_PERIOD: Duration = Duration::from_secs(20);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
const SESSION_ENDED: &str = "the session has ended";
const NODE_LOST: &str = "the connection to the task's node was lost";
const CLOSED: &str = "the connection was closed";

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Accepts a WebSocket handshake, and runs the terminal on `tracker`.
pub fn upgrade(
    request: &mut Request,
    session: Session,
    task: &str,
    params: &Params,
    tracker: &TaskTracker,
) -> Result<Response, Status> {
    let key = request.headers().get("sec-websocket-key");
    let accept = derive_accept_key(
        key.ok_or_else(|| Status::invalid_argument("expected a WebSocket handshake"))?.as_bytes(),
    );
    let exec = ExecRequest {
        args: SHELL.map(String::from).into(),
        env: vec!["TERM=xterm-256color".into()],
        terminal: Some(size(params)?),
        ..Default::default()
    };
    let start = ContainerRequest { task: task.to_owned(), action: Some(Action::Exec(exec)) };
    let upgrade = hyper::upgrade::on(request);
    tracker.spawn(async move {
        // An error means that the browser has gone.
        let Ok(io) = upgrade.await else { return };
        let limit = Some(MESSAGE_BYTES_MAX);
        let config = WebSocketConfig::default().max_message_size(limit).max_frame_size(limit);
        let (mut screen, keyboard) =
            Socket::from_raw_socket(TokioIo::new(io), Role::Server, Some(config)).await.split();
        let outcome = run(&session, start, &mut screen, keyboard).await;
        let reason = outcome.unwrap_or_else(|error| api::describe(&error).to_owned());
        let close = async {
            screen.send(Message::text(reason)).await?;
            screen.close().await
        };
        let _ = timeout(CLOSE_TIMEOUT, close).await;
    });
    Ok(Response::empty(StatusCode::SWITCHING_PROTOCOLS)
        .header("connection", "upgrade")
        .header("upgrade", "websocket")
        .header("sec-websocket-accept", &accept))
}

/// Runs the shell, and returns the reason for its end.
async fn run(
    session: &Session,
    start: ContainerRequest,
    screen: &mut SplitSink<Socket, Message>,
    keyboard: SplitStream<Socket>,
) -> Result<String, Status> {
    let _slot = session.stream_slot()?;
    let (inputs, receiver) = mpsc::channel(4);
    send(&inputs, Input::Request(start)).await;
    let open = async { session.connect().await?.0.open(ReceiverStream::new(receiver)).await };
    let mut outputs = tokio::select! {
        outputs = open => outputs?,
        () = session.ended() => return Ok(SESSION_ENDED.into()),
    };
    // Each branch ends the terminal, so cancelling the others loses nothing of use.
    let outcome = tokio::select! {
        outcome = relay_output(&mut outputs, screen) => outcome,
        outcome = relay_input(keyboard, &inputs) => outcome,
        () = session.ended() => Ok(SESSION_ENDED.into()),
    };
    // An exec process outlives its stream, and dropping the stream at once would discard the signal.
    let hang_up = async {
        send(&inputs, Input::Signal("SIGHUP".into())).await;
        while let Ok(Some(_)) = outputs.message().await {}
    };
    let _ = timeout(CLOSE_TIMEOUT, hang_up).await;
    outcome
}

async fn relay_output(
    outputs: &mut Streaming<ContainerOutput>,
    screen: &mut SplitSink<Socket, Message>,
) -> Result<String, Status> {
    loop {
        let message = match timeout(PING_PERIOD, outputs.message()).await {
            Err(_) => Message::Ping(Default::default()),
            Ok(Err(error)) if api::is_disconnected(&error) || error.code() == Code::Internal => {
                return Ok(NODE_LOST.into());
            }
            Ok(output) => match output?.and_then(|output| output.kind) {
                Some(Output::Stdout(bytes) | Output::Stderr(bytes)) => Message::binary(bytes),
                Some(Output::Ended(end)) => return Ok(format!("the shell exited with code {}", end.code)),
                Some(Output::Refused(refusal)) => {
                    return Ok(format!("cannot start a shell: {}", refusal.reason));
                }
                Some(_) => continue,
                None => return Ok(NODE_LOST.into()),
            },
        };
        if screen.send(message).await.is_err() {
            return Ok(CLOSED.into());
        }
    }
}

async fn relay_input(
    mut keyboard: SplitStream<Socket>,
    inputs: &mpsc::Sender<ContainerInput>,
) -> Result<String, Status> {
    while let Some(message) = keyboard.next().await {
        let input = match message.map_err(|error| Status::aborted(error.to_string()))? {
            Message::Binary(bytes) => Input::Stdin(bytes.into()),
            Message::Text(text) => Input::Resize(size(&Params::parse(text.as_bytes()))?),
            Message::Close(_) => break,
            _ => continue,
        };
        send(inputs, input).await;
    }
    Ok(CLOSED.into())
}

async fn send(inputs: &mpsc::Sender<ContainerInput>, input: Input) {
    // If the stream has ended, its output has the reason.
    let _ = inputs.send(ContainerInput { kind: Some(input) }).await;
}

fn size(params: &Params) -> Result<TerminalSize, Status> {
    Ok(TerminalSize {
        columns: params.number("columns")?.unwrap_or(80),
        rows: params.number("rows")?.unwrap_or(24),
    })
}
