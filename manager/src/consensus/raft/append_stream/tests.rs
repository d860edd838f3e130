//! Which calls messages take to a follower that answers each with itself.

use super::*;
use futures::{StreamExt, TryStreamExt, future::pending, stream::BoxStream};
use proto::wire::{
    CanvassRequest, CanvassResponse, TakeOverRequest, TakeOverResponse,
    raft_server::{Raft, RaftServer},
};
use tokio::{net::TcpListener, sync::Notify};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{
    Code, Response,
    transport::{Endpoint, Server},
};

const LONG: Duration = Duration::from_secs(60);
/// It is refused.
const WRONG: &[u8] = b"wrong";
/// It is never answered.
const STUCK: &[u8] = b"stuck";

#[derive(Clone, Default)]
struct Echo {
    calls: Arc<Mutex<Vec<&'static str>>>,
    is_stuck: Arc<Notify>,
}

type RpcResult<T> = Result<Response<T>, Status>;

impl Echo {
    async fn answer(self, message: RaftMessage) -> Result<RaftMessage, Status> {
        match &message.payload[..] {
            WRONG => Err(Status::permission_denied("not you")),
            STUCK => {
                self.is_stuck.notify_one();
                pending().await
            }
            _ => Ok(message),
        }
    }

    /// The calls since this was last asked.
    fn calls(&self) -> String {
        mem::take(&mut *self.calls.lock().unwrap()).join(" ")
    }

    async fn start(&self) -> Leader {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Endpoint::try_from(format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let server = Server::builder().add_service(RaftServer::new(self.clone()));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        Leader(AppendStream::default(), RaftClient::new(endpoint.connect_lazy()))
    }
}

#[proto::rpc_service]
impl Raft for Echo {
    async fn append(&self, request: Request<RaftMessage>) -> RpcResult<RaftMessage> {
        self.calls.lock().unwrap().push("one");
        self.clone().answer(request.into_inner()).await.map(Response::new)
    }

    type AppendEachStream = BoxStream<'static, Result<RaftMessage, Status>>;

    async fn append_each(
        &self,
        request: Request<Streaming<RaftMessage>>,
    ) -> RpcResult<Self::AppendEachStream> {
        self.calls.lock().unwrap().push("each");
        let echo = self.clone();
        Ok(Response::new(request.into_inner().and_then(move |message| echo.clone().answer(message)).boxed()))
    }

    async fn vote(&self, _: Request<RaftMessage>) -> RpcResult<RaftMessage> {
        unreachable!("only entries are sent")
    }

    async fn install_snapshot(&self, _: Request<RaftMessage>) -> RpcResult<RaftMessage> {
        unreachable!("only entries are sent")
    }

    async fn canvass(&self, _: Request<CanvassRequest>) -> RpcResult<CanvassResponse> {
        unreachable!("only entries are sent")
    }

    async fn take_over(&self, _: Request<TakeOverRequest>) -> RpcResult<TakeOverResponse> {
        unreachable!("only entries are sent")
    }
}

struct Leader(AppendStream, RaftClient<Channel>);

impl Leader {
    async fn send(&self, payload: &[u8], longest: Duration) -> Result<Vec<u8>, Code> {
        let message = RaftMessage { payload: payload.to_vec(), ..RaftMessage::default() };
        let answer = self.0.append(self.1.clone(), message, longest).await;
        answer.map(|answer| answer.payload).map_err(|status| status.code())
    }

    /// Sends some messages, each of which gets its own answer.
    async fn talk(&self) {
        for number in 0..5 {
            assert_eq!(self.send(&[number], LONG).await, Ok(vec![number]));
        }
    }
}

#[tokio::test]
async fn small_messages_share_a_call_from_the_second_on_and_large_ones_have_their_own() {
    let follower = Echo::default();
    let leader = follower.start().await;
    leader.talk().await;
    assert_eq!(follower.calls(), "one each");
    let large = vec![7; SHARED_BYTES_MAX + 1];
    assert!(leader.send(&large, LONG).await == Ok(large));
    leader.talk().await;
    assert_eq!(follower.calls(), "one");
}

#[tokio::test]
async fn a_refusal_is_told_and_so_is_silence_and_both_end_the_call() {
    let follower = Echo::default();
    let leader = follower.start().await;
    for (message, longest, told) in
        [(WRONG, LONG, Code::PermissionDenied), (STUCK, Duration::from_millis(1), Code::DeadlineExceeded)]
    {
        leader.talk().await;
        assert_eq!(follower.calls(), "one each");
        assert_eq!(leader.send(message, longest).await, Err(told));
    }
}

#[tokio::test]
async fn nobody_waits_behind_a_message_that_is_under_way_or_was_given_up() {
    let follower = Echo::default();
    let leader = follower.start().await;
    leader.talk().await;
    let beside = async {
        follower.is_stuck.notified().await;
        leader.talk().await;
    };
    tokio::select! {
        answer = leader.send(STUCK, LONG) => panic!("{answer:?}"),
        () = beside => {}
    }
    leader.talk().await;
    assert_eq!(follower.calls(), "one each one each");
}
