//! Auth middleware in front of every gRPC service: authenticates the caller, authorizes the RPC, and forwards
//! it to the leader (`forward`) if it must be served there.

use crate::{
    caller::{Caller, CallerKind, Shown},
    clock::Clock,
    consensus::{
        author::Author,
        leadership::{Leader, Leadership},
        store::{ProposeError, Store},
    },
    rpc::{
        access::{Body as Kind, Rule, ServedBy, Who, check_person, may, rule_of},
        body_limit::{Room, read_whole},
        forward::{self, Call, Passed, Via},
        limits::Limits,
        revocation::while_known,
        status::of_propose,
    },
};
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::Full;
use manager_core::{
    authz,
    cluster::fence,
    state::{ObjectId, State},
};
use pki::PeerInfo;
use proto::{
    error_detail::{self, StatusExt},
    model::{NodeId, Role, User},
    wire::ErrorReason,
};
use std::{
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{sync::OwnedRwLockReadGuard, time::Instant};
use tonic::{Status, body::Body, service::Routes};
use tower::{Service, ServiceExt};

/// How long a call waits for a leader, and how long between two tries to reach the same one.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(8);
const LEADER_PAUSE: Duration = Duration::from_millis(50);
/// The services that a daemon serves only on its Unix socket.
const OF_NODES: [&str; 4] =
    ["/shoal.v1.NodeLocal/", "/shoal.v1.NodeBackups/", "/shoal.v1.NodeEngine/", "/shoal.v1.NodePlugins/"];

/// Where a call that the leader answers went.
enum LeaderRoute {
    /// This manager leads: the call is to be answered here, and the lead is not handed over before that.
    Here(Request<Body>, OwnedRwLockReadGuard<()>),
    /// Another one has answered.
    Answered(Response<Body>),
}

/// The gate before a manager's services.
#[derive(Clone)]
pub struct AuthLayer {
    services: Routes,
    leadership: Leadership,
    store: Store,
    clock: Clock,
    /// This manager's node.
    me: NodeId,
}

impl AuthLayer {
    /// A gate before these services of a node.
    pub fn new(services: Routes, leadership: Leadership, store: Store, clock: Clock, me: NodeId) -> Self {
        // Preparing the routes once saves doing it for every connection.
        Self { services: services.prepare(), leadership, store, clock, me }
    }

    /// Answers a call of someone known. In a box, so that it is compiled here (see [`Manager::start`](crate::Manager::start)).
    pub fn call_as(self, caller: Caller, request: Request<Body>) -> BoxFuture<'static, Response<Body>> {
        Box::pin(async move { self.answer(caller, request).await.unwrap_or_else(Status::into_http) })
    }

    /// Authorizes an RPC that is not forwarded to the leader, against this manager's state, which the handler must have
    /// brought up to date. Returns the user, or `None` for root and for managers.
    pub fn authorize(&self, caller: &Caller, path: &str) -> Result<Option<User>, Status> {
        let rule = rule_of(path).filter(|rule| may(rule.who, caller.kind)).ok_or_else(|| refusal(caller))?;
        self.check_membership(caller, rule.who)?;
        person(&self.store.latest(), caller, rule)
    }

    /// Answers within the time that the call has.
    async fn answer(self, caller: Caller, request: Request<Body>) -> Result<Response<Body>, Status> {
        let path = request.uri().path();
        if OF_NODES.iter().any(|service| path.starts_with(service)) {
            return Err(Status::failed_precondition(
                "this request applies to a single node, not a cluster: run the command on that node, or \
                 with --host ssh://NODE instead of a context",
            ));
        }
        let rule =
            rule_of(path).ok_or_else(|| Status::unimplemented(format!("managers do not serve {path}")))?;
        let Some(longest) = rule.time_max else { return self.answer_by(rule, caller, request).await };
        let answered = tokio::time::timeout(longest, self.answer_by(rule, caller, request)).await;
        answered.unwrap_or_else(|_| {
            Err(Status::deadline_exceeded(format!(
                "timed out after {longest:?}; a change may still be applied: check before trying again"
            )))
        })
    }

    async fn answer_by(
        self,
        rule: &'static Rule,
        caller: Caller,
        mut request: Request<Body>,
    ) -> Result<Response<Body>, Status> {
        let passed_on = forward::passed_on_for(&caller, request.headers())?;
        let (connected, caller) = (caller, passed_on.unwrap_or(caller));
        if passed_on.is_some() && rule.place != ServedBy::Leader {
            return Err(Status::permission_denied("this call cannot be forwarded"));
        }
        if let Some(shown) = passed_on.and_then(|_| forward::shown(request.headers())) {
            request.extensions_mut().insert(shown);
        }
        if let Some(manager) = passed_on.and_then(|_| connected.node()) {
            request.extensions_mut().insert(Via(manager));
        }
        let room = request.extensions_mut().remove::<Room>();
        if !may(rule.who, caller.kind) {
            return Err(refusal(&caller));
        }
        // Its handler asks the leader only if there is something to export.
        if rule.path == "/shoal.v1.Blobs/ExportImage" {
            self.check_membership(&caller, rule.who)?;
        }
        let mut begun = None;
        if rule.place == ServedBy::Leader {
            request = match self
                .find_leader(&caller, passed_on.is_some(), Call::new(request, rule, room.clone()))
                .await?
            {
                LeaderRoute::Here(request, call) => {
                    // Nobody waits for what nodes do for long, such as joining.
                    begun = (rule.who.level().is_some() && rule.body == Kind::Whole).then_some(call);
                    request
                }
                LeaderRoute::Answered(response) => return Ok(response),
            };
            if passed_on.is_some() {
                self.check_membership(&connected, Who::Manager)
                    .map_err(|refused| forward::of_passer(request.headers(), refused))?;
            }
            self.check_membership(&caller, rule.who)?;
            if !matches!(rule.who, Who::Node | Who::Manager) {
                let via = passed_on.and_then(|_| connected.node()).unwrap_or(self.me);
                let author = self.author(&caller, via, rule, request.extensions().get::<Shown>())?;
                if let Some(secret) = rule.hands_out {
                    author.note(&self.store, vec![secret.to_owned()]).await.map_err(of_propose)?;
                }
                request.extensions_mut().insert(Arc::new(author));
            }
        }
        let limited = match caller.kind {
            CallerKind::Person(proof) => {
                authz::find(&self.store.latest(), proof).filter(|it| !it.stacks.is_empty()).cloned()
            }
            _ => None,
        };
        let (mut held, mut sent) = (None, Default::default());
        if (room.is_some() || limited.is_some()) && rule.body == Kind::Whole {
            let (parts, body) = request.into_parts();
            let (bytes, taken) = read_whole(body, rule.bytes_max, room.as_ref()).await?;
            (held, sent) = (taken, bytes.clone());
            request = Request::from_parts(parts, Body::new(Full::new(bytes)));
        }
        request.extensions_mut().insert(caller);
        let answered = self.services.oneshot(request).await.map_err(|never| -> Status { match never {} })?;
        drop((begun, held));
        // Heartbeats keep a distant leader in its role although its quorum checks time out, so no change is coming.
        if Status::from_header_map(answered.headers())
            .is_some_and(|it| it.reason() == ErrorReason::LeaderChanging)
            && self.leadership.has_slow_quorum()
        {
            return Err(self.leadership.no_leader());
        }
        if let Some(user) = &limited
            && let Some(status) = Status::from_header_map(answered.headers())
            && let Some(redaction) = authz::Redaction::new(user, &self.store.latest(), &sent)
        {
            return Err(error_detail::edited(&status, |message| redaction.apply(message)));
        }
        Ok(match caller.kind {
            CallerKind::Person(proof) if rule.who != Who::Anyone => {
                while_known(answered, proof, self.store.watch())
            }
            _ => answered,
        })
    }

    /// Whether it is known who somebody is, as far as this manager has heard. A node that was removed has its certificate for ever,
    /// and may come with it when that has ended.
    fn knows(&self, caller: &Caller) -> bool {
        match caller.kind {
            CallerKind::Node { node, is_late: true, .. } => self.store.latest().node(node).is_some(),
            CallerKind::Local | CallerKind::Node { .. } => true,
            CallerKind::Person(proof) => authz::find(&self.store.snapshot(), proof).is_some(),
            CallerKind::Stranger => false,
        }
    }

    /// Makes sure that this manager leads and has applied all that was acknowledged, or has the one
    /// that does answer. While an election goes on the call is tried again, so that to the caller it is a
    /// pause and not an error.
    async fn find_leader(
        &self,
        caller: &Caller,
        passed_on: bool,
        mut call: Call,
    ) -> Result<LeaderRoute, Status> {
        let deadline = Instant::now() + LEADER_WAIT_MAX;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let refused = match self.leadership.wait_for_leader(left).await? {
                // It takes itself for the leader until it hears of another one.
                Leader::Me if !self.leadership.reaches_majority() => match passed_on {
                    true => forward::leader_is_changing(),
                    false => self.leadership.no_leader(),
                },
                Leader::Me => {
                    let begun = self.leadership.begin_call().await;
                    match self.store.settle().await {
                        Ok(()) if self.leadership.my_term().is_some() => {
                            return call.into_request().map(|request| LeaderRoute::Here(request, begun));
                        }
                        Ok(()) | Err(ProposeError::NotLeader) => forward::leader_is_changing(),
                        Err(error) => return Err(of_propose(error)),
                    }
                }
                // It would go round in circles.
                Leader::Other { .. } if passed_on => return Err(forward::leader_is_changing()),
                Leader::Other { channel, .. } => match forward::pass_on(caller, &mut call, channel).await? {
                    Passed::Answered(response) => return Ok(LeaderRoute::Answered(response)),
                    Passed::Repeat(status) => status,
                },
            };
            if passed_on || !call.is_whole() {
                return Err(refused);
            }
            if Instant::now() + LEADER_PAUSE >= deadline {
                return Err(self.leadership.no_leader());
            }
            self.leadership.news(LEADER_PAUSE).await;
        }
    }

    /// In whose name a call is made that came in at a node.
    fn author(
        &self,
        caller: &Caller,
        via: NodeId,
        rule: &'static Rule,
        shown: Option<&Shown>,
    ) -> Result<Author, Status> {
        let state = self.store.latest();
        let person = person(&state, caller, rule)?;
        let node = |id| state.words(ObjectId::Node(id)).unwrap_or_else(|| format!("node {id}"));
        let who = match (&person, caller.kind) {
            (Some(person), _) => person.name.to_string(),
            (None, CallerKind::Local) => {
                shown.map_or_else(|| "root".to_owned(), |Shown(shown)| format!("root by {shown}"))
            }
            (None, CallerKind::Node { node: id, .. }) => node(id),
            (None, CallerKind::Person(_) | CallerKind::Stranger) => "a newcomer".to_owned(),
        };
        let from = caller.addr.map_or_else(|| node(via), |addr| addr.to_string());
        let call = rule.path.rsplit('/').next().unwrap_or(rule.path);
        Ok(Author { who, from, via, call, reads: rule.reads, person, clock: self.clock })
    }

    /// A certificate outlives the membership it was made for; the state does not. One that was demoted
    /// may still do what every node may, such as getting itself a new certificate.
    fn check_membership(&self, caller: &Caller, who: Who) -> Result<(), Status> {
        let CallerKind::Node { node, role, issued, .. } = caller.kind else { return Ok(()) };
        let state = self.store.latest();
        match state.node(node) {
            None => Err(Status::permission_denied(format!(
                "node {node} is not part of this cluster: run `shoal swarm leave --force` on it, then join again"
            ))),
            Some(_) if matches!(who, Who::Anyone | Who::Node) || role == Role::Worker => Ok(()),
            Some(known) if known.spec.role == Role::Worker && known.manager.is_none() => {
                Err(Status::permission_denied(format!("node {node} is no longer a manager")))
            }
            // It was made a manager anew, and the node knows what to do then.
            Some(_) => fence::check_certificate(&state, node, issued)
                .map_err(|fenced| Status::aborted(fenced.to_string())),
        }
    }
}

/// What the state knows of a person who calls, if they may make the call. Their certificate or token only says who they are.
fn person(state: &State, caller: &Caller, rule: &Rule) -> Result<Option<User>, Status> {
    let CallerKind::Person(proof) = caller.kind else { return Ok(None) };
    if rule.who == Who::Anyone {
        return Ok(None);
    }
    let person = authz::find(state, proof).ok_or_else(|| {
        let cause = match authz::is_expired(state, proof) {
            true => "the user's token has expired",
            false => "unknown or revoked user token or certificate",
        };
        Status::unauthenticated(format!(
            "{cause}: ask an admin for a new token (`shoal user token --rotate`)"
        ))
    })?;
    check_person(rule, person).map_err(|error| Status::permission_denied(error.to_string()))?;
    Ok(Some(person.clone()))
}

fn refusal(caller: &Caller) -> Status {
    match caller.kind {
        CallerKind::Stranger => {
            Status::unauthenticated("this call requires a cluster certificate or a user token")
        }
        CallerKind::Node { node, role, .. } => {
            Status::permission_denied(format!("node {node} is a {role} and may not make this call"))
        }
        CallerKind::Local | CallerKind::Person(_) => Status::permission_denied("this call is for nodes only"),
    }
}

/// The gate for connections from the network, whose callers are known by their certificates.
#[derive(Clone)]
pub struct NetworkAuthLayer {
    /// What they come to.
    pub gate: AuthLayer,
    /// How often they are answered.
    pub limits: Limits,
}

impl NetworkAuthLayer {
    /// Counts a login attempt against the caller's rate limit.
    pub fn count(&self, caller: &Caller) -> Result<(), Status> {
        self.limits.count(caller, self.gate.knows(caller)).map(drop)
    }

    /// Serves an RPC that the daemon makes for a remote user, within that user's limits.
    pub fn call_as(self, caller: Caller, mut request: Request<Body>) -> BoxFuture<'static, Response<Body>> {
        match self.limits.count(&caller, self.gate.knows(&caller)) {
            Ok(Some(room)) => drop(request.extensions_mut().insert(room)),
            Ok(None) => {}
            Err(status) => return Box::pin(std::future::ready(status.into_http())),
        }
        self.gate.call_as(caller, request)
    }

    async fn answer(self, mut request: Request<Body>) -> Result<Response<Body>, Status> {
        let peer = request.extensions().get::<PeerInfo>().cloned();
        let peer = peer.ok_or_else(|| Status::internal("the connection has no peer information"))?;
        let caller = Caller::of_peer(&peer, request.uri().path(), request.headers())
            .map_err(|refused| forward::of_passer(request.headers(), refused))?;
        let is_known = self.gate.knows(&caller);
        // An upload can outlast the timeout for connections of unknown callers.
        if is_known {
            peer.known.set();
        }
        if let Some(room) = self.limits.count(&caller, is_known)? {
            request.extensions_mut().insert(room);
        }
        let answer = self.gate.clone().answer(caller, request).await.unwrap_or_else(Status::into_http);
        // Again, because the leader learns of new users first.
        if self.gate.knows(&caller) {
            peer.known.set();
        }
        Ok(answer)
    }
}

impl Service<Request<Body>> for NetworkAuthLayer {
    type Response = Response<Body>;
    type Error = std::convert::Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Self::Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let answer = self.clone().answer(request);
        Box::pin(async move { Ok(answer.await.unwrap_or_else(Status::into_http)) })
    }
}
