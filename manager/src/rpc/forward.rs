//! Forwards RPCs to the leader.
//!
//! A call is passed on as it is, streams included, with the caller's identity in two headers. Those
//! are believed only from another manager, and a call that was passed on is not passed on again.
//!
//! A call is tried again only if that can't change anything twice: if it only reads, if no connection to
//! the leader came about, or if who was taken for the leader answers that it is not.

use crate::{
    caller::{Caller, CallerKind, Shown},
    rpc::{
        access::{Body as Kind, Rule},
        body_limit::{Held, Room, read_whole},
        status::leader_changing,
    },
};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, header::AUTHORIZATION, request::Parts};
use http_body_util::Full;
use manager_core::authz::Proof;
use proto::{
    error_detail::StatusExt,
    model::{NodeId, Role, Timestamp},
    wire::ErrorReason,
};
use std::{error::Error, str::FromStr};
use tonic::{ConnectError, Status, body::Body, metadata::MetadataValue, transport::Channel};
use tower::{Service, ServiceExt};

/// Who made the call, in a call that is passed on.
const CALLER: &str = "shoal-caller";
/// From which address.
const CALLER_ADDR: &str = "shoal-caller-addr";
/// When the certificate of a node was issued.
const CALLER_ISSUED: &str = "shoal-caller-issued";
/// That it had ended when the node connected, or not begun.
const CALLER_LATE: &str = "shoal-caller-late";
/// What a caller has shown who may do everything.
const CALLER_SHOWN: &str = "shoal-caller-shown";
/// In a refusal: the call has not run.
const NOT_RUN: &str = "shoal-not-run";
/// In a refusal: it is about who has passed the call on, and says nothing of who has made it.
const NO_MANAGER: &str = "shoal-no-manager";

/// A call on its way to the leader.
pub struct Call {
    parts: Parts,
    body: CallBody,
    rule: &'static Rule,
    /// What it may take of the managers' memory, if that is bounded for who calls, and what it has taken.
    room: Option<Room>,
    held: Held,
}

enum CallBody {
    /// As it came; a whole one is read before it is first passed on.
    Unread(Body),
    /// Can be sent any number of times.
    Whole(Bytes),
    /// A stream that was sent.
    Spent,
}

/// In a call that was passed on: the manager that did so.
#[derive(Debug, Clone, Copy)]
pub struct Via(pub NodeId);

/// What became of a call that was passed on.
pub enum Passed {
    /// It was answered.
    Answered(Response<Body>),
    /// It has not run, or running twice does no harm.
    Repeat(Status),
}

impl Call {
    /// The call that came.
    pub fn new(request: Request<Body>, rule: &'static Rule, room: Option<Room>) -> Self {
        let (parts, body) = request.into_parts();
        Self { parts, body: CallBody::Unread(body), rule, room, held: None }
    }

    /// Whether it can be sent again.
    pub fn is_whole(&self) -> bool {
        !matches!(self.body, CallBody::Spent)
    }

    /// The call, to be answered here.
    pub fn into_request(self) -> Result<Request<Body>, Status> {
        let body = match self.body {
            CallBody::Unread(body) => body,
            CallBody::Whole(bytes) => Body::new(Full::new(bytes)),
            CallBody::Spent => return Err(leader_is_changing()),
        };
        Ok(Request::from_parts(self.parts, body))
    }

    async fn next_request(&mut self) -> Result<Request<Body>, Status> {
        let body = match std::mem::replace(&mut self.body, CallBody::Spent) {
            CallBody::Unread(stream) if self.rule.body == Kind::Stream => stream,
            CallBody::Unread(body) => {
                let (bytes, held) = read_whole(body, self.rule.bytes_max, self.room.as_ref()).await?;
                self.held = held;
                self.keep(bytes)
            }
            CallBody::Whole(bytes) => self.keep(bytes),
            CallBody::Spent => return Err(leader_is_changing()),
        };
        Ok(Request::from_parts(self.parts.clone(), body))
    }

    fn keep(&mut self, bytes: Bytes) -> Body {
        self.body = CallBody::Whole(bytes.clone());
        Body::new(Full::new(bytes))
    }
}

/// Has the leader answer.
pub async fn pass_on(caller: &Caller, call: &mut Call, mut leader: Channel) -> Result<Passed, Status> {
    let mut request = call.next_request().await?;
    name_caller(caller, request.headers_mut())?;
    add_shown(&mut request);
    let answer = match leader.ready().await {
        Ok(leader) => leader.call(request).await,
        Err(error) => Err(error),
    };
    match answer {
        Ok(response) => of_answer(response),
        Err(error) => {
            let status =
                Status::unavailable(format!("cannot reach the cluster's leader ({error}); try again"))
                    .with_reason(ErrorReason::NoLeader);
            match call.rule.reads || has_not_connected(&error) {
                true => Ok(Passed::Repeat(status)),
                false => Err(status),
            }
        }
    }
}

fn of_answer(response: Response<Body>) -> Result<Passed, Status> {
    let headers = response.headers();
    if headers.contains_key(NO_MANAGER) {
        // A node that was demoted gets a worker's certificate before its manager stops. The caller has done nothing wrong.
        return Err(Status::unavailable(
            "this node is no longer a manager; nothing was done: ask another manager",
        ));
    }
    Ok(match headers.contains_key(NOT_RUN) {
        true => Passed::Repeat(Status::from_header_map(headers).unwrap_or_else(leader_is_changing)),
        false => Passed::Answered(response),
    })
}

fn has_not_connected(error: &tonic::transport::Error) -> bool {
    let mut cause = error.source();
    while let Some(error) = cause {
        if error.is::<ConnectError>() {
            return true;
        }
        cause = error.source();
    }
    false
}

/// The refusal of one who was taken for the leader.
pub fn leader_is_changing() -> Status {
    marked(leader_changing(), NOT_RUN)
}

fn marked(mut status: Status, mark: &'static str) -> Status {
    status.metadata_mut().insert(mark, MetadataValue::from_static("1"));
    status
}

/// Whom another manager passes this call on for; `None` if it is the caller's own.
pub fn passed_on_for(caller: &Caller, headers: &HeaderMap) -> Result<Option<Caller>, Status> {
    let Some(named) = headers.get(CALLER) else { return Ok(None) };
    if !matches!(caller.kind, CallerKind::Node { role: Role::Manager, .. }) {
        return Err(marked(Status::permission_denied("only managers can forward calls"), NO_MANAGER));
    }
    let malformed = || Status::invalid_argument("the forwarded call has a malformed caller");
    let named = named.to_str().map_err(|_| malformed())?;
    let kind = match named.split_once(' ') {
        None if named == "local" => CallerKind::Local,
        None if named == "stranger" => CallerKind::Stranger,
        Some(("person", id)) => CallerKind::Person(Proof::Certificate(id.parse().map_err(|_| malformed())?)),
        Some(("token", digest)) => CallerKind::Person(Proof::Token(digest.parse().map_err(|_| malformed())?)),
        Some((node, role)) => CallerKind::Node {
            node: node.parse().map_err(|_| malformed())?,
            role: role.parse().map_err(|_| malformed())?,
            // Managers that do not say so are of a time in which no certificate was void before it ended.
            issued: Timestamp(read(headers, CALLER_ISSUED).unwrap_or(0)),
            is_late: headers.contains_key(CALLER_LATE),
        },
        None => return Err(malformed()),
    };
    Ok(Some(Caller { kind, addr: read(headers, CALLER_ADDR) }))
}

/// The refusal of who has brought a call, such as a manager that was demoted or whose certificate has ended.
/// People for whom it was passed on have done nothing wrong, and would take it for theirs.
pub fn of_passer(headers: &HeaderMap, refused: Status) -> Status {
    let first = headers.get(CALLER).and_then(|named| named.to_str().ok()?.split(' ').next());
    match first.is_some_and(|word| word.parse::<NodeId>().is_err()) {
        true => Status::unavailable(format!("{}; nothing was done: ask another manager", refused.message())),
        false => refused,
    }
}

/// What the caller of a call that was passed on has shown. It is believed as their name is.
pub fn shown(headers: &HeaderMap) -> Option<Shown> {
    headers.get(CALLER_SHOWN).map(|shown| Shown(String::from_utf8_lossy(shown.as_bytes()).into_owned()))
}

/// Puts what the caller has shown into a call that is passed on, and nothing that they made up.
fn add_shown<B>(request: &mut Request<B>) {
    let shown = request
        .extensions()
        .get::<Shown>()
        .and_then(|Shown(shown)| HeaderValue::from_bytes(shown.as_bytes()).ok());
    request.headers_mut().remove(CALLER_SHOWN);
    if let Some(shown) = shown {
        request.headers_mut().insert(CALLER_SHOWN, shown);
    }
}

fn read<T: FromStr>(headers: &HeaderMap, name: &str) -> Option<T> {
    headers.get(name)?.to_str().ok()?.parse().ok()
}

fn name_caller(caller: &Caller, headers: &mut HeaderMap) -> Result<(), Status> {
    let named = match caller.kind {
        CallerKind::Local => "local".to_owned(),
        CallerKind::Stranger => "stranger".to_owned(),
        CallerKind::Node { node, role, .. } => format!("{node} {role}"),
        CallerKind::Person(Proof::Certificate(id)) => format!("person {id}"),
        CallerKind::Person(Proof::Token(digest)) => format!("token {digest}"),
    };
    let header =
        |text: &str| HeaderValue::from_str(text).map_err(|error| Status::internal(error.to_string()));
    headers.insert(CALLER, header(&named)?);
    // Its digest says all; the token itself goes no further than it must.
    headers.remove(AUTHORIZATION);
    headers.remove(CALLER_ADDR);
    headers.remove(CALLER_ISSUED);
    headers.remove(CALLER_LATE);
    if let CallerKind::Node { issued, is_late, .. } = caller.kind {
        headers.insert(CALLER_ISSUED, issued.0.into());
        if is_late {
            headers.insert(CALLER_LATE, HeaderValue::from_static("1"));
        }
    }
    if let Some(addr) = caller.addr {
        headers.insert(CALLER_ADDR, header(&addr.to_string())?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{PersonId, TokenDigest};
    use tonic::Code;

    const ADDR: std::net::IpAddr = std::net::IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 7));
    const MANAGER: Caller = node(1, Role::Manager);

    const fn node(number: u128, role: Role) -> Caller {
        let (node, issued) = (NodeId::from_bits(number), Timestamp(1_000));
        Caller { kind: CallerKind::Node { node, role, issued, is_late: false }, addr: Some(ADDR) }
    }

    fn headers(caller: &str) -> HeaderMap {
        HeaderMap::from_iter([(
            http::HeaderName::from_static(CALLER),
            HeaderValue::from_str(caller).unwrap(),
        )])
    }

    #[test]
    fn people_are_sent_to_another_manager_if_the_one_that_they_ask_is_refused() {
        let code = |named: Option<&str>| {
            let headers = named.map(|named| (http::HeaderName::from_static(CALLER), named.parse().unwrap()));
            of_passer(&headers.into_iter().collect(), Status::unauthenticated("it has ended")).code()
        };
        let node = format!("{} worker", NodeId::from_bits(1));
        assert_eq!([Some("local"), Some("token 00")].map(code), [tonic::Code::Unavailable; 2]);
        assert_eq!([None, Some(node.as_str())].map(code), [tonic::Code::Unauthenticated; 2]);
    }

    #[test]
    fn whoever_a_call_is_passed_on_for_arrives_as_they_were() {
        let stranger = Caller { kind: CallerKind::Stranger, addr: Some(ADDR) };
        let person = |proof| Caller { kind: CallerKind::Person(proof), addr: Some(ADDR) };
        let people =
            [Proof::Certificate(PersonId::from_bits(4)), Proof::Token(TokenDigest([5; 32]))].map(person);
        let (id, role, issued) = (NodeId::from_bits(4), Role::Worker, Timestamp(1_000));
        let late =
            Caller { kind: CallerKind::Node { node: id, role, issued, is_late: true }, addr: Some(ADDR) };
        let others = [Caller::LOCAL, stranger, node(2, Role::Worker), node(3, Role::Manager), late];
        for caller in others.into_iter().chain(people) {
            let mut headers =
                HeaderMap::from_iter([(AUTHORIZATION, HeaderValue::from_static("Bearer hidden"))]);
            name_caller(&caller, &mut headers).unwrap();
            assert_eq!(passed_on_for(&MANAGER, &headers).unwrap(), Some(caller));
            assert!(!headers.contains_key(AUTHORIZATION));
        }
    }

    #[test]
    fn nobody_but_a_manager_speaks_for_others() {
        let stranger = Caller { kind: CallerKind::Stranger, addr: Some(ADDR) };
        let person =
            Caller { kind: CallerKind::Person(Proof::Certificate(PersonId::from_bits(4))), addr: None };
        for caller in [stranger, node(2, Role::Worker), Caller::LOCAL, person] {
            let refused = passed_on_for(&caller, &headers("local")).unwrap_err();
            assert_eq!(refused.code(), Code::PermissionDenied);
        }
    }

    #[test]
    fn who_asks_at_a_node_that_has_just_been_demoted_is_sent_to_another_manager() {
        let refused = passed_on_for(&node(2, Role::Worker), &headers("local")).unwrap_err();
        let told = of_answer(refused.into_http()).err().unwrap();
        assert_eq!(told.code(), Code::Unavailable, "{told}");
        // What the caller may not do stays refused.
        let denied = of_answer(Status::permission_denied("viewers change nothing").into_http());
        assert!(matches!(denied, Ok(Passed::Answered(_))));
    }

    #[test]
    fn a_malformed_name_is_refused_and_not_taken_for_the_manager_that_passed_it_on() {
        let id = NodeId::from_bits(2);
        for named in [
            "",
            "root",
            "local x",
            "nobody manager",
            &format!("{id}"),
            &format!("{id} king"),
            &format!("{id} manager x"),
            "person x",
            "token 12",
        ] {
            let refused = passed_on_for(&MANAGER, &headers(named)).unwrap_err();
            assert_eq!(refused.code(), Code::InvalidArgument, "{named}");
        }
    }

    #[test]
    fn an_address_that_a_caller_made_up_is_not_passed_on() {
        let mut headers = HeaderMap::from_iter([(
            http::HeaderName::from_static(CALLER_ADDR),
            HeaderValue::from_static("1.2.3.4"),
        )]);
        assert_eq!(passed_on_for(&node(2, Role::Worker), &headers).unwrap(), None);
        name_caller(&Caller::LOCAL, &mut headers).unwrap();
        assert_eq!(passed_on_for(&MANAGER, &headers).unwrap(), Some(Caller::LOCAL));
    }

    #[test]
    fn what_a_caller_has_shown_is_passed_on_and_what_they_made_up_is_not() {
        let mut request = Request::builder().header(CALLER_SHOWN, "a king's crown").body(()).unwrap();
        add_shown(&mut request);
        assert_eq!(shown(request.headers()), None);
        let certificate = Shown("certificate of Zoë, 3f:01".to_owned());
        request.extensions_mut().insert(certificate.clone());
        add_shown(&mut request);
        assert_eq!(shown(request.headers()), Some(certificate));
    }
}
