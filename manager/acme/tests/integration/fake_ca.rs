//! An ACME server on loopback. It validates challenges by asking the fake cluster, and does not verify requests' signatures.
//!
//! Like Pebble 2.4, it shows a challenge as pending while it is validated, and responds to an unknown order with an empty 404.

use crate::fake_cluster::{FakeCluster, SHOP};
use acme::Leader;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use manager_core::certificates::testing::{DAY, accepted};
use proto::model::{AcmeSpec, ChallengeKind, RouteTls, Timestamp};
use rcgen::{CertificateParams, CertificateSigningRequestParams, Issuer, KeyPair, date_time_ymd};
use ring::{digest, hmac};
use rustls::{ServerConfig, pki_types::CertificateSigningRequestDer};
use serde_json::{Value, json};
use std::{
    convert::Infallible,
    sync::{Arc, Mutex, MutexGuard},
};
use tokio::{net::TcpListener, task::JoinSet};
use tokio_rustls::TlsAcceptor;

type Reply = Response<Full<Bytes>>;

/// The server, which stops when it is dropped.
pub struct FakeCa {
    server: Arc<Server>,
    _listener: JoinSet<()>,
}

/// The server's settings and records.
#[derive(Default)]
pub struct Data {
    /// Responds to every request with this status and `Retry-After`.
    pub outage: Option<(u16, u64)>,
    pub is_port_80_closed: bool,
    /// Offers renewal information, with a window in the past.
    pub suggests_renewal: bool,
    /// Requires an external account with this MAC key.
    pub external_key: Option<Vec<u8>>,
    /// Replaces the challenges' tokens.
    pub token: Option<&'static str>,
    /// Responds once with 404 to each of these resources, like a lagging replica.
    pub lagging: Vec<&'static str>,
    /// Rejects orders for any name as unauthorized.
    pub denies_orders: bool,
    /// Keeps the first order pending. Each poll of it takes a minute on the cluster's clock.
    pub stalls_first_order: bool,
    pub requests: usize,
    pub accounts: Vec<Account>,
    pub orders: Vec<Order>,
    /// The chains that were issued.
    pub issued: Vec<String>,
}

pub struct Account {
    pub contact: Value,
    pub is_deactivated: bool,
    thumbprint: String,
}

pub struct Order {
    pub replaces: Value,
    /// The challenge that was tried, and whether it succeeded.
    pub validation: Option<(ChallengeKind, bool)>,
    host: String,
    status: &'static str,
    /// The polls since the validation. The second one has its result.
    polls: u32,
    is_stalled: bool,
    chain: String,
}

struct Server {
    base: String,
    cluster: Arc<FakeCluster>,
    data: Mutex<Data>,
}

/// Returns a cluster with a route for [`SHOP`], and a server whose terms it has accepted.
pub async fn setup() -> (Arc<FakeCluster>, FakeCa) {
    let key = KeyPair::generate().unwrap();
    let certificate =
        CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap().self_signed(&key).unwrap();
    let tls = ServerConfig::builder_with_provider(proto::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key.into())
        .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (base, cluster) =
        (format!("https://{}", listener.local_addr().unwrap()), Arc::new(FakeCluster::default()));
    let acme = AcmeSpec { ca_pem: Some(certificate.pem()), ..accepted(&format!("{base}/directory")) };
    cluster.edit(|harness| harness.edit_cluster(|cluster| cluster.spec.edge.acme = acme));
    cluster.set_routes(&[SHOP], &RouteTls::Auto);
    let server = Arc::new(Server { base, cluster: cluster.clone(), data: Mutex::default() });
    let mut tasks = JoinSet::new();
    tasks.spawn(listen(listener, TlsAcceptor::from(Arc::new(tls)), server.clone()));
    (cluster, FakeCa { server, _listener: tasks })
}

impl FakeCa {
    pub fn data(&self) -> MutexGuard<'_, Data> {
        self.server.data.lock().unwrap()
    }
}

async fn listen(listener: TcpListener, acceptor: TlsAcceptor, server: Arc<Server>) {
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        let (handshake, server) = (acceptor.accept(stream), server.clone());
        connections.spawn(async move {
            // Clients reject the certificate, or disappear with their leader.
            let Ok(stream) = handshake.await else { return };
            let service = service_fn(move |request| handle(server.clone(), request));
            drop(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await);
        });
    }
}

/// Each request is a step of the leader. One that is killed there never gets the response.
async fn handle(server: Arc<Server>, request: Request<Incoming>) -> Result<Reply, Infallible> {
    let path = request.uri().path().to_owned();
    let body = request.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let reply = server.respond(&path, &serde_json::from_slice::<Value>(&body).unwrap_or_default());
    server.cluster.step().await;
    Ok(with_header(reply, "replay-nonce", "bm9uY2U"))
}

impl Server {
    fn respond(&self, path: &str, jws: &Value) -> Reply {
        let mut guard = self.data.lock().unwrap();
        let (data, base) = (&mut *guard, &self.base);
        data.requests += 1;
        if let Some((status, retry_after)) = data.outage {
            return with_header(reply(status, "<html>"), "retry-after", &retry_after.to_string());
        }
        let (protected, payload) = (decode_json(&jws["protected"]), decode_json(&jws["payload"]));
        let resource = path.split('/').nth(1).unwrap_or_default();
        if let Some(position) = data.lagging.iter().position(|lagging| *lagging == resource) {
            data.lagging.remove(position);
            return problem(404, "malformed");
        }
        match resource {
            "directory" => {
                let directory = json!({
                    "newNonce": format!("{base}/nonce"),
                    "newAccount": format!("{base}/new-account"),
                    "newOrder": format!("{base}/new-order"),
                    "renewalInfo": data.suggests_renewal.then_some(format!("{base}/renewal")),
                });
                reply(200, directory)
            }
            "nonce" => reply(200, ""),
            "renewal" => {
                let window = json!({"start": "2020-01-01T00:00:00Z", "end": "2020-01-02T00:00:00Z"});
                reply(200, json!({"suggestedWindow": window}))
            }
            "new-account" => self.new_account(data, &protected["jwk"], &payload),
            _ => {
                let index = last_index(protected["kid"].as_str().unwrap_or_default());
                let Some(account) = data.accounts.get_mut(index) else {
                    return problem(400, "accountDoesNotExist");
                };
                if account.is_deactivated || (data.denies_orders && resource == "new-order") {
                    return problem(403, "unauthorized");
                }
                if resource == "account" {
                    account.contact = payload["contact"].clone();
                    return reply(200, json!({"status": "valid"}));
                }
                let thumbprint = account.thumbprint.clone();
                match resource {
                    "new-order" => self.new_order(data, &payload),
                    _ => self.continue_order(data, resource, last_index(path), &thumbprint, &payload),
                }
            }
        }
    }

    fn new_account(&self, data: &mut Data, jwk: &Value, payload: &Value) -> Reply {
        if let Some(key) = &data.external_key {
            let binding = &payload["externalAccountBinding"];
            let signed =
                ["protected", "payload"].map(|part| binding[part].as_str().unwrap_or_default()).join(".");
            let key = hmac::Key::new(hmac::HMAC_SHA256, key);
            if hmac::verify(&key, signed.as_bytes(), &decode(&binding["signature"])).is_err() {
                return problem(403, "externalAccountRequired");
            }
        }
        let members = format!(r#"{{"crv":"P-256","kty":"EC","x":{},"y":{}}}"#, jwk["x"], jwk["y"]);
        let thumbprint = URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, members.as_bytes()));
        let url = format!("{}/account/{}", self.base, data.accounts.len());
        data.accounts.push(Account {
            contact: payload["contact"].clone(),
            is_deactivated: false,
            thumbprint,
        });
        with_header(reply(201, json!({"status": "valid"})), "location", &url)
    }

    fn new_order(&self, data: &mut Data, payload: &Value) -> Reply {
        let replaces = payload["replaces"].clone();
        if !replaces.is_null() && data.orders.iter().any(|order| order.replaces == replaces) {
            return problem(409, "alreadyReplaced");
        }
        let (host, index) =
            (payload["identifiers"][0]["value"].as_str().unwrap().to_owned(), data.orders.len());
        data.orders.push(Order {
            replaces,
            validation: None,
            host,
            status: "pending",
            polls: 0,
            is_stalled: data.stalls_first_order && index == 0,
            chain: String::new(),
        });
        let created = reply(201, self.describe(&data.orders[index], index));
        with_header(created, "location", &format!("{}/order/{index}", self.base))
    }

    fn continue_order(
        &self,
        data: &mut Data,
        resource: &str,
        index: usize,
        thumbprint: &str,
        payload: &Value,
    ) -> Reply {
        let Some(order) = data.orders.get_mut(index) else { return reply(404, "") };
        let token = data.token.map_or_else(|| format!("token-{index}"), str::to_owned);
        match resource {
            "order" if order.is_stalled => {
                self.cluster.advance(std::time::Duration::from_secs(60));
                reply(200, self.describe(order, index))
            }
            "order" => {
                order.polls += u32::from(order.validation.is_some());
                order.status = match (order.status, order.validation) {
                    ("pending", Some((_, true))) if order.polls > 1 => "ready",
                    ("pending", Some((_, false))) if order.polls > 1 => "invalid",
                    ("processing", _) => "valid",
                    (status, _) => status,
                };
                reply(200, self.describe(order, index))
            }
            "authorization" => {
                let status =
                    if matches!(order.status, "pending" | "invalid") { order.status } else { "valid" };
                let kinds = [ChallengeKind::TlsAlpn, ChallengeKind::Http];
                let challenges = kinds.map(|kind| self.describe_challenge(order, index, kind, &token));
                let identifier = json!({"type": "dns", "value": order.host});
                reply(200, json!({"status": status, "identifier": identifier, "challenges": challenges}))
            }
            "http-01" | "tls-alpn-01" if order.validation.is_none() => {
                let kind = if resource == "http-01" { ChallengeKind::Http } else { ChallengeKind::TlsAlpn };
                let is_reachable = kind == ChallengeKind::TlsAlpn || !data.is_port_80_closed;
                let served =
                    self.cluster.challenge(&order.host).filter(|it| it.kind == kind && it.token == token);
                let is_served = served.is_some_and(|it| it.authorization == format!("{token}.{thumbprint}"));
                order.validation = Some((kind, is_reachable && is_served));
                reply(200, self.describe_challenge(order, index, kind, &token))
            }
            "finalize" if order.status == "ready" => {
                (order.status, order.chain) =
                    ("processing", sign(decode(&payload["csr"]), self.cluster.now()));
                data.issued.push(order.chain.clone());
                reply(200, self.describe(order, index))
            }
            "finalize" => problem(403, "orderNotReady"),
            "certificate" => reply(200, &order.chain),
            _ => problem(400, "malformed"),
        }
    }

    fn describe(&self, order: &Order, index: usize) -> Value {
        let url = |resource: &str| format!("{}/{resource}/{index}", self.base);
        json!({
            "status": order.status,
            "replaces": order.replaces,
            "authorizations": [url("authorization")],
            "finalize": url("finalize"),
            "certificate": url("certificate"),
        })
    }

    fn describe_challenge(&self, order: &Order, index: usize, kind: ChallengeKind, token: &str) -> Value {
        let name = if kind == ChallengeKind::Http { "http-01" } else { "tls-alpn-01" };
        let url = format!("{}/{name}/{index}", self.base);
        let mut challenge = json!({"type": name, "url": url, "token": token, "status": "pending"});
        if order.is_stalled && order.validation == Some((kind, true)) {
            challenge["status"] = json!("processing");
        }
        if order.validation == Some((kind, false)) {
            challenge["status"] = json!(if order.status == "invalid" { "invalid" } else { "processing" });
            challenge["error"] =
                json!({"type": "urn:ietf:params:acme:error:connection", "detail": "timed out"});
        }
        challenge
    }
}

/// Returns a certificate for 90 days. Clients do not check its issuer.
fn sign(csr: Vec<u8>, now: Timestamp) -> String {
    let mut request =
        CertificateSigningRequestParams::from_der(&CertificateSigningRequestDer::from(csr)).unwrap();
    let now = date_time_ymd(1970, 1, 1) + now.since(Timestamp(0));
    (request.params.not_before, request.params.not_after) = (now, now + DAY * 90);
    request.params.use_authority_key_identifier_extension = true;
    request.signed_by(&Issuer::new(CertificateParams::default(), KeyPair::generate().unwrap())).unwrap().pem()
}

fn decode(value: &Value) -> Vec<u8> {
    URL_SAFE_NO_PAD.decode(value.as_str().unwrap_or_default()).unwrap()
}

fn decode_json(value: &Value) -> Value {
    serde_json::from_slice(&decode(value)).unwrap_or_default()
}

fn last_index(url: &str) -> usize {
    url.rsplit('/').next().and_then(|index| index.parse().ok()).unwrap_or(usize::MAX)
}

fn reply(status: u16, body: impl ToString) -> Reply {
    Response::builder().status(status).body(Full::new(Bytes::from(body.to_string()))).unwrap()
}

fn problem(status: u16, kind: &str) -> Reply {
    reply(status, json!({"type": format!("urn:ietf:params:acme:error:{kind}"), "detail": "rejected"}))
}

fn with_header(mut reply: Reply, name: &'static str, value: &str) -> Reply {
    reply.headers_mut().insert(name, HeaderValue::from_str(value).unwrap());
    reply
}
