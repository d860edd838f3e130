//! Who gets through to whom: real handshakes over loopback between managers, workers, strangers and
//! other clusters.

#![allow(clippy::unwrap_used, reason = "a test that can not be set up has failed")]

use http::{Request, Response};
use pki::{
    Authority, Credentials, Identity, Issue, IssueToPerson, Material, NodeIdentity, Peer, PeerInfo, channel,
    request::new_key,
    transport::{channel_to_root, channel_to_stranger, open_as_person},
};
use proto::model::{ClusterId, NodeId, PersonId, Role, RootCa};
use std::{
    convert::Infallible,
    error::Error,
    net::SocketAddr,
    time::{Duration, SystemTime},
};
use tokio::{net::TcpListener, sync::mpsc, task::JoinSet};
use tonic::{
    Code, Status,
    body::Body,
    service::Routes,
    transport::{Channel, Server},
};
use tower::{Service, ServiceExt};

const ONE: NodeId = NodeId::from_bits(1);
const TWO: NodeId = NodeId::from_bits(2);
const HOUR: Duration = Duration::from_secs(3600);

/// A cluster's authority, which can make anyone's credentials.
struct Cluster {
    id: ClusterId,
    root: RootCa,
}

impl Cluster {
    fn new(number: u128) -> Self {
        Self { id: ClusterId::from_bits(number), root: Authority::create(SystemTime::now()).unwrap() }
    }

    fn node(&self, node: NodeId, role: Role) -> Credentials {
        Credentials::new(self.material(node, role, SystemTime::now(), HOUR)).unwrap()
    }

    fn material(&self, node: NodeId, role: Role, now: SystemTime, life: Duration) -> Material {
        let key = new_key().unwrap();
        let issue = Issue { node, role, cluster: self.id, life, now };
        let cert_pem = Authority::load(&self.root).unwrap().sign(&key.csr_pem, issue).unwrap();
        Material { cert_pem, key_pem: key.key_pem, root_pem: self.root.cert_pem.clone() }
    }
}

/// A listener that tells who called and answers every call with `UNIMPLEMENTED`. It ends when dropped.
struct Listening {
    addr: String,
    callers: mpsc::UnboundedReceiver<PeerInfo>,
    _serving: JoinSet<()>,
}

impl Listening {
    async fn start(credentials: &Credentials) -> Self {
        let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        let (tell, callers) = mpsc::unbounded_channel();
        let incoming = pki::incoming(listener, credentials.clone());
        let answer = tower::layer::layer_fn(move |_: Routes| {
            let tell = tell.clone();
            tower::service_fn(move |request: Request<Body>| {
                tell.send(request.extensions().get::<PeerInfo>().unwrap().clone()).unwrap();
                std::future::ready(Ok::<Response<Body>, Infallible>(
                    Status::unimplemented("nothing here").into_http(),
                ))
            })
        });
        let mut serving = JoinSet::new();
        serving.spawn(async move {
            Server::builder()
                .layer(answer)
                .add_routes(Routes::default())
                .serve_with_incoming(incoming)
                .await
                .unwrap();
        });
        Self { addr, callers, _serving: serving }
    }

    /// What the certificate of the next caller said.
    async fn caller(&mut self) -> Option<NodeIdentity> {
        match self.callers.recv().await.unwrap().identity? {
            Identity::Node(node) => Some(node),
            other => panic!("{other:?} is no node with a good certificate"),
        }
    }
}

/// Makes a call; the error is the innermost cause of a connection that failed.
async fn call(mut channel: Channel) -> Result<(), String> {
    let request = Request::post("http://node/a/call").body(Body::empty()).unwrap();
    let answered = match channel.ready().await {
        Ok(channel) => channel.call(request).await,
        Err(error) => Err(error),
    };
    match answered {
        Ok(response) => {
            assert_eq!(Status::from_header_map(response.headers()).unwrap().code(), Code::Unimplemented);
            Ok(())
        }
        Err(error) => {
            let mut innermost: &dyn Error = &error;
            while let Some(source) = innermost.source() {
                innermost = source;
            }
            Err(innermost.to_string())
        }
    }
}

async fn call_as(caller: &Credentials, addr: &str, peer: Peer) -> Result<(), String> {
    call(channel(addr, peer, caller).unwrap()).await
}

#[tokio::test]
async fn a_manager_is_reached_by_name_and_by_id_and_knows_who_calls() {
    let cluster = Cluster::new(1);
    let mut manager = Listening::start(&cluster.node(ONE, Role::Manager)).await;
    let worker = cluster.node(TWO, Role::Worker);
    for peer in [Peer::AnyManager, Peer::Node(ONE)] {
        call_as(&worker, &manager.addr, peer).await.unwrap();
        assert_eq!(manager.caller().await, Some(worker.identity()));
    }
}

#[tokio::test]
async fn a_worker_does_not_pass_for_a_manager() {
    let cluster = Cluster::new(1);
    let worker = Listening::start(&cluster.node(ONE, Role::Worker)).await;
    let refused =
        call_as(&cluster.node(TWO, Role::Manager), &worker.addr, Peer::AnyManager).await.unwrap_err();
    assert!(refused.contains("not valid for name"), "{refused}");
}

#[tokio::test]
async fn a_node_that_is_called_by_its_id_is_no_other() {
    let cluster = Cluster::new(1);
    let other = Listening::start(&cluster.node(TWO, Role::Manager)).await;
    let refused = call_as(&cluster.node(ONE, Role::Manager), &other.addr, Peer::Node(ONE)).await.unwrap_err();
    assert!(refused.contains("not valid for name"), "{refused}");
}

#[tokio::test]
async fn clusters_do_not_let_each_others_nodes_in() {
    let (here, there) = (Cluster::new(1), Cluster::new(2));
    let mut manager = Listening::start(&here.node(ONE, Role::Manager)).await;
    let foreigner = there.node(ONE, Role::Manager);
    let refused = call_as(&foreigner, &manager.addr, Peer::AnyManager).await.unwrap_err();
    assert!(refused.contains("certificate"), "{refused}");

    // One that trusts this cluster's root and shows the certificate of another.
    let mut mixed = there.material(TWO, Role::Manager, SystemTime::now(), HOUR);
    mixed.root_pem.clone_from(&here.root.cert_pem);
    let mixed = Credentials::new(mixed).unwrap();
    call_as(&mixed, &manager.addr, Peer::AnyManager).await.unwrap_err();

    call_as(&here.node(TWO, Role::Worker), &manager.addr, Peer::AnyManager).await.unwrap();
    assert_eq!(manager.caller().await.map(|caller| caller.node), Some(TWO), "nobody else got through");
}

#[tokio::test]
async fn a_stranger_is_connected_and_known_to_be_one() {
    let cluster = Cluster::new(1);
    let mut manager = Listening::start(&cluster.node(ONE, Role::Manager)).await;
    call(channel_to_stranger(&manager.addr).unwrap()).await.unwrap();
    assert_eq!(manager.caller().await, None);
    call(channel_to_root(&manager.addr, &cluster.root.cert_pem).unwrap()).await.unwrap();
    assert_eq!(manager.caller().await, None);
}

#[tokio::test]
async fn a_join_token_is_not_sent_to_whoever_the_root_has_not_signed_for_as_a_manager() {
    let (cluster, other) = (Cluster::new(1), Cluster::new(2));
    let impostor = Listening::start(&other.node(ONE, Role::Manager)).await;
    call(channel_to_root(&impostor.addr, &cluster.root.cert_pem).unwrap()).await.unwrap_err();
    let worker = Listening::start(&cluster.node(ONE, Role::Worker)).await;
    call(channel_to_root(&worker.addr, &cluster.root.cert_pem).unwrap()).await.unwrap_err();
}

#[tokio::test]
async fn a_certificate_that_has_ended_serves_no_listener_and_a_node_with_one_is_known_to_be_late() {
    let cluster = Cluster::new(1);
    // Hours are told rounded up: half of one is left for the test.
    let long_ago = SystemTime::now() - 9 * HOUR - HOUR / 2;
    let expired = Credentials::new(cluster.material(ONE, Role::Manager, long_ago, HOUR)).unwrap();
    let good = cluster.node(TWO, Role::Manager);
    let (of_expired, mut of_good) = (Listening::start(&expired).await, Listening::start(&good).await);
    let refused = call_as(&good, &of_expired.addr, Peer::AnyManager).await.unwrap_err();
    assert!(refused.contains("has been expired for 9 hours"), "{refused}");
    call_as(&expired, &of_good.addr, Peer::AnyManager).await.unwrap();
    let late = of_good.callers.recv().await.unwrap().identity;
    assert_eq!(late, Some(Identity::Late(expired.identity())));

    let years_ago = SystemTime::now() - 3 * 365 * 24 * HOUR;
    let very_late = Credentials::new(cluster.material(ONE, Role::Worker, years_ago, HOUR)).unwrap();
    call_as(&very_late, &of_good.addr, Peer::AnyManager).await.unwrap();
    let late = of_good.callers.recv().await.unwrap().identity;
    assert_eq!(late, Some(Identity::Late(very_late.identity())), "the whole cluster may have been off");

    let mut foreign = Cluster::new(1).material(ONE, Role::Manager, long_ago, HOUR);
    foreign.root_pem.clone_from(&cluster.root.cert_pem);
    let foreign = Credentials::new(foreign).unwrap();
    call_as(&foreign, &of_good.addr, Peer::AnyManager).await.unwrap_err();
}

#[tokio::test]
async fn a_certificate_that_begins_later_serves_no_listener_and_its_node_may_renew_it() {
    let cluster = Cluster::new(1);
    let in_a_month = SystemTime::now() + 30 * 24 * HOUR;
    let early = Credentials::new(cluster.material(ONE, Role::Manager, in_a_month, HOUR)).unwrap();
    let good = cluster.node(TWO, Role::Manager);
    let (of_early, mut of_good) = (Listening::start(&early).await, Listening::start(&good).await);
    let refused = call_as(&good, &of_early.addr, Peer::AnyManager).await.unwrap_err();
    assert!(refused.contains("only becomes valid in 719 hours") && refused.contains("clock"), "{refused}");
    call_as(&early, &of_good.addr, Peer::AnyManager).await.unwrap();
    assert_eq!(of_good.callers.recv().await.unwrap().identity, Some(Identity::Late(early.identity())));
}

#[tokio::test]
async fn a_renewed_certificate_serves_the_next_connection_of_listeners_and_callers() {
    let cluster = Cluster::new(1);
    let (listening, calling) = (cluster.node(ONE, Role::Worker), cluster.node(TWO, Role::Worker));
    let mut listener = Listening::start(&listening).await;
    call_as(&calling, &listener.addr, Peer::AnyManager).await.unwrap_err();

    listening.replace(cluster.material(ONE, Role::Manager, SystemTime::now(), HOUR)).unwrap();
    calling.replace(cluster.material(TWO, Role::Manager, SystemTime::now(), HOUR)).unwrap();
    call_as(&calling, &listener.addr, Peer::AnyManager).await.unwrap();
    assert_eq!(listener.caller().await.map(|caller| caller.role), Some(Role::Manager));
}

#[test]
fn a_key_that_does_not_fit_its_certificate_is_refused() {
    let cluster = Cluster::new(1);
    let mut material = cluster.material(ONE, Role::Worker, SystemTime::now(), HOUR);
    material.key_pem = new_key().unwrap().key_pem;
    assert!(Credentials::new(material).is_err());
}

#[tokio::test]
async fn while_the_root_is_rotated_each_node_gets_through_to_each_and_later_no_old_certificate_does() {
    let old = Cluster::new(1);
    let now = SystemTime::now();
    let root = Authority::create(now).unwrap();
    let cross_pem = Authority::load(&old.root).unwrap().vouch_for(&root.cert_pem, now).unwrap();
    let new = Cluster { id: old.id, root };
    let node = |node, issuer: &Cluster, roots: &[&Cluster]| {
        let mut material = issuer.material(node, Role::Manager, SystemTime::now(), HOUR);
        if issuer.root != old.root {
            material.cert_pem.push_str(&cross_pem);
        }
        material.root_pem = roots.iter().map(|cluster| cluster.root.cert_pem.as_str()).collect();
        Credentials::new(material).unwrap()
    };
    let untouched = |id| node(id, &old, &[&old]);
    let trusting = |id| node(id, &old, &[&new, &old]);
    let renewed = |id| node(id, &new, &[&new, &old]);
    // One that has joined a moment ago: its certificate is by a root that it has not heard of yet.
    let joined = |id| node(id, &new, &[&old]);
    let done = |id| node(id, &new, &[&new]);
    assert_eq!(joined(ONE).issuer(), "");
    assert_eq!(renewed(ONE).issuer(), pki::key_id(&new.root.cert_pem));

    for listening in [untouched(ONE), trusting(ONE), renewed(ONE), joined(ONE)] {
        let manager = Listening::start(&listening).await;
        for calling in [untouched(TWO), trusting(TWO), renewed(TWO), joined(TWO)] {
            call_as(&calling, &manager.addr, Peer::AnyManager).await.unwrap();
        }
    }
    let manager = Listening::start(&done(ONE)).await;
    for calling in [renewed(TWO), joined(TWO), done(TWO)] {
        call_as(&calling, &manager.addr, Peer::AnyManager).await.unwrap();
    }
    for left_behind in [untouched(TWO), trusting(TWO)] {
        let refused = call_as(&left_behind, &manager.addr, Peer::AnyManager).await.unwrap_err();
        assert!(refused.contains("join it again"), "{refused}");
        let manager = Listening::start(&left_behind).await;
        let refused = call_as(&done(ONE), &manager.addr, Peer::AnyManager).await.unwrap_err();
        assert!(refused.contains("join it again"), "{refused}");
    }
}

/// A person's certificate of a cluster, which was issued so long ago.
fn of_person(cluster: &Cluster, person: PersonId, ago: Duration) -> Material {
    let key = new_key().unwrap();
    let issue = IssueToPerson { person, cluster: cluster.id, life: HOUR, now: SystemTime::now() - ago };
    let cert_pem = Authority::load(&cluster.root).unwrap().sign(&key.csr_pem, issue).unwrap();
    Material { cert_pem, key_pem: key.key_pem, root_pem: cluster.root.cert_pem.clone() }
}

#[tokio::test]
async fn a_person_is_known_by_their_certificate_and_taken_for_no_node() {
    use tokio::io::AsyncWriteExt;
    let cluster = Cluster::new(8);
    let mut manager = Listening::start(&cluster.node(ONE, Role::Manager)).await;
    let eve = PersonId::from_bits(7);
    let material = of_person(&cluster, eve, Duration::ZERO);
    assert!(Credentials::new(material.clone()).is_err(), "no node goes by it");
    let opened = open_as_person(&manager.addr, &material).await.unwrap();
    assert!(!opened.is_outdated);
    let mut stream = Some(hyper_util::rt::TokioIo::new(opened.into_stream()));
    let connector = tower::service_fn(move |_: http::Uri| {
        std::future::ready(Ok::<_, Infallible>(stream.take().unwrap()))
    });
    let endpoint = tonic::transport::Endpoint::from_static("http://manager");
    call(endpoint.connect_with_connector(connector).await.unwrap()).await.unwrap();
    let Some(Identity::Person(known)) = manager.callers.recv().await.unwrap().identity else {
        panic!("not known")
    };
    assert_eq!((known.person, known.cluster), (eve, cluster.id));

    let stranger = of_person(&Cluster::new(8), eve, Duration::ZERO);
    let stranger = Material { root_pem: cluster.root.cert_pem.clone(), ..stranger };
    let late = of_person(&cluster, eve, 2 * HOUR);
    for (material, whose) in [(stranger, "another cluster's certificate"), (late, "one that has ended")] {
        // With TLS 1.3 a client learns that its certificate is refused when it says something.
        if let Ok(refused) = open_as_person(&manager.addr, &material).await {
            let mut refused = refused.into_stream();
            let _ = refused.write_all(b"PRI * HTTP/2.0").await;
            let mut answer = Vec::new();
            let read = tokio::io::AsyncReadExt::read_to_end(&mut refused, &mut answer).await;
            assert!(read.is_err(), "{whose} was taken");
        }
    }
}

#[tokio::test]
async fn nobody_keeps_a_node_out_that_calls_from_the_same_address() {
    let cluster = Cluster::new(8);
    let mut manager = Listening::start(&cluster.node(ONE, Role::Manager)).await;
    let mut silent = Vec::new();
    for _ in 0..300 {
        silent.push(tokio::net::TcpStream::connect(&manager.addr).await.unwrap());
    }
    let mut strangers = JoinSet::new();
    for _ in 0..100 {
        let channel = channel_to_stranger(&manager.addr).unwrap();
        strangers.spawn(async move { (call(channel.clone()).await.is_ok(), channel) });
    }
    let all = strangers.join_all().await;
    assert_eq!(all.iter().filter(|(is_let_in, _)| *is_let_in).count(), 64, "there are places for so many");

    let worker = cluster.node(TWO, Role::Worker);
    call_as(&worker, &manager.addr, Peer::AnyManager).await.unwrap();
    while manager.caller().await != Some(worker.identity()) {}
}
