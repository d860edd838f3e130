//! The DNS records of Cloudflare's API v4.

use super::{DnsError, TTL, Value};
use crate::transport::client_builder;
use http::{Method, header::CONTENT_TYPE};
use proto::{error_chain::Chain, model::HostPattern};
use reqwest::Client;
use serde_json::{Value as Json, json};
use std::{collections::BTreeSet, io, net::IpAddr, time::Duration};
use zeroize::Zeroizing;

pub(super) const API: &str = "https://api.cloudflare.com/client/v4";
const TIMEOUT: Duration = Duration::from_secs(15);
/// The permissions of the token, as Cloudflare's dashboard names them.
const PERMISSIONS: &str = "use an API token with Zone:Read and DNS:Edit for the zone";

/// The TTL that means "automatic", which all proxied records have.
const AUTOMATIC_TTL: u32 = 1;

/// A TXT, A or AAAA record.
struct Record {
    id: String,
    value: Value,
    /// Whether Cloudflare publishes its own addresses instead, and proxies the requests.
    is_proxied: bool,
}

/// A zone at Cloudflare.
pub(super) struct Cloudflare {
    client: Client,
    token: Zeroizing<String>,
    /// The URL of the zone's records.
    records: String,
}

impl Cloudflare {
    /// Looks up the zone's ID.
    pub(super) async fn open(api: &str, zone: &HostPattern, token: &[u8]) -> Result<Self, DnsError> {
        // It reads the system's roots from the disk.
        let build = || {
            client_builder(None).map_err(io::Error::other)?.timeout(TIMEOUT).build().map_err(io::Error::other)
        };
        let built = tokio::task::spawn_blocking(build).await.unwrap_or_else(|error| Err(error.into()));
        let client = built.map_err(|error| DnsError::Unreachable("Cloudflare".to_owned(), error))?;
        let token = Zeroizing::new(String::from_utf8_lossy(token).into_owned());
        let mut this = Self { client, token, records: String::new() };
        let zones = this.call(Method::GET, format!("{api}/zones?name={zone}"), None).await?;
        let missing = || {
            DnsError::Rejected(format!("Cloudflare lists no zone {zone}: check the name, and {PERMISSIONS}"))
        };
        this.records = format!("{api}/zones/{}/dns_records", id_of(&zones[0]).ok_or_else(missing)?);
        Ok(this)
    }

    /// Adds and removes values. New addresses of a proxied name are proxied too, so that they stay hidden.
    pub(super) async fn change(
        &self,
        name: &str,
        added: &[Value],
        removed: &[Value],
    ) -> Result<(), DnsError> {
        let present = self.list(name).await?;
        for value in added.iter().filter(|value| present.iter().all(|known| known.value != **value)) {
            let (kind, content) = match value {
                Value::Txt(text) => ("TXT", format!("\"{text}\"")),
                Value::Address(address) => {
                    (if address.is_ipv4() { "A" } else { "AAAA" }, address.to_string())
                }
            };
            let proxied = matches!(value, Value::Address(_)) && present.iter().any(|known| known.is_proxied);
            let ttl = if proxied { AUTOMATIC_TTL } else { TTL };
            let record =
                json!({"type": kind, "name": name, "content": content, "ttl": ttl, "proxied": proxied});
            self.call(Method::POST, self.records.clone(), Some(record)).await?;
        }
        for Record { id, .. } in present.iter().filter(|known| removed.contains(&known.value)) {
            self.call(Method::DELETE, format!("{}/{id}", self.records), None).await?;
        }
        Ok(())
    }

    pub(super) async fn addresses(&self, name: &str) -> Result<BTreeSet<IpAddr>, DnsError> {
        let address =
            |record: Record| if let Value::Address(address) = record.value { Some(address) } else { None };
        Ok(self.list(name).await?.into_iter().filter_map(address).collect())
    }

    /// Returns the TXT, A and AAAA records of a name.
    async fn list(&self, name: &str) -> Result<Vec<Record>, DnsError> {
        let records =
            self.call(Method::GET, format!("{}?name={name}&per_page=5000", self.records), None).await?;
        let read = |record: &Json| {
            let content = record["content"].as_str()?;
            let value = match record["type"].as_str()? {
                "TXT" => Value::Txt(content.trim_matches('"').to_owned()),
                "A" | "AAAA" => Value::Address(content.parse().ok()?),
                _ => return None,
            };
            Some(Record { id: id_of(record)?.to_owned(), value, is_proxied: record["proxied"] == true })
        };
        // The name is checked again, so that a filter that the API ignores cannot delete other records.
        let is_named =
            |record: &&Json| record["name"].as_str().is_some_and(|it| it.eq_ignore_ascii_case(name));
        Ok(records.as_array().into_iter().flatten().filter(is_named).filter_map(read).collect())
    }

    /// Returns the `result` of a response.
    async fn call(&self, method: Method, url: String, body: Option<Json>) -> Result<Json, DnsError> {
        let mut request = self.client.request(method, url).bearer_auth(&*self.token);
        if let Some(body) = body {
            request = request.header(CONTENT_TYPE, "application/json").body(body.to_string());
        }
        let failed = |error: reqwest::Error| {
            DnsError::Unreachable(
                "Cloudflare".to_owned(),
                io::Error::other(Chain(&error.without_url()).to_string()),
            )
        };
        let response = request.send().await.map_err(failed)?;
        let status = response.status();
        let mut envelope: Json =
            serde_json::from_slice(&response.bytes().await.map_err(failed)?).unwrap_or_default();
        if envelope["success"] == true {
            return Ok(envelope["result"].take());
        }
        let reason = envelope["errors"][0]["message"].as_str().unwrap_or("no reason given");
        let remedy =
            if matches!(status.as_u16(), 401 | 403) { format!("; {PERMISSIONS}") } else { String::new() };
        Err(DnsError::Rejected(format!("Cloudflare has responded with {status}: {reason}{remedy}")))
    }
}

/// Returns an object's ID if it can be part of a URL.
fn id_of(object: &Json) -> Option<&str> {
    object["id"].as_str().filter(|id| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use http::{Request, Response};
    use http_body_util::{BodyExt, Full};
    use hyper::{body::Incoming, server::conn::http1, service::service_fn};
    use hyper_util::rt::TokioIo;
    use manager_core::certificates::testing::host;
    use std::sync::{Arc, Mutex};
    use tokio::net::TcpListener;

    type Records = Arc<Mutex<Vec<Json>>>;

    /// A mock of the documented API, with the zone `shop.example` and the token `good`.
    async fn respond(records: Records, request: Request<Incoming>) -> http::Result<Response<Full<Bytes>>> {
        let (head, body) = request.into_parts();
        let mut sent: Json =
            serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap_or_default();
        let mut records = records.lock().unwrap();
        let result = match (head.method.as_str(), head.uri.path()) {
            _ if head.headers["authorization"] != "Bearer good" => Err((403, "Invalid access token")),
            ("GET", "/zones") if head.uri.query() == Some("name=shop.example") => Ok(json!([{"id": "z1"}])),
            ("GET", "/zones") => Ok(json!([])),
            ("GET", "/zones/z1/dns_records") => Ok(json!(*records)),
            ("POST", _)
                if records
                    .iter()
                    .any(|it| it["name"] == sent["name"] && it["content"] == sent["content"]) =>
            {
                Err((400, "An identical record already exists."))
            }
            ("POST", "/zones/z1/dns_records") => {
                sent["id"] = json!(format!("r{}", records.len()));
                records.push(sent.clone());
                Ok(sent)
            }
            ("DELETE", path) => {
                records.retain(|it| path != format!("/zones/z1/dns_records/{}", it["id"].as_str().unwrap()));
                Ok(json!({}))
            }
            _ => Err((404, "No route for that URI")),
        };
        let (status, envelope) = match result {
            Ok(result) => (200, json!({"success": true, "errors": [], "result": result})),
            Err((status, message)) => (status, json!({"success": false, "errors": [{"message": message}]})),
        };
        Response::builder().status(status).body(envelope.to_string().into())
    }

    async fn serve(records: Records) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let api = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let records = records.clone();
                let service = service_fn(move |request| respond(records.clone(), request));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        api
    }

    #[tokio::test]
    async fn a_change_is_idempotent_and_leaves_other_values_and_names_alone() {
        let records = Records::default();
        let zone =
            Cloudflare::open(&serve(records.clone()).await, &host("shop.example"), b"good").await.unwrap();
        let [one, two] = ["one", "two"].map(|text| Value::Txt(text.to_owned()));
        let address: IpAddr = "2001:db8::1".parse().unwrap();
        let all = [one.clone(), two, Value::Address(address)];
        for name in ["a.shop.example", "a.shop.example", "b.shop.example"] {
            zone.change(name, &all, &[]).await.unwrap();
        }
        zone.change("a.shop.example", &[], &[one]).await.unwrap();
        assert_eq!(zone.addresses("a.shop.example").await.unwrap(), [address].into());
        let records = records.lock().unwrap();
        assert_eq!(
            (records.len(), &records[0]["content"], &records[1]["type"]),
            (5, &json!("\"two\""), &json!("AAAA"))
        );
    }

    #[tokio::test]
    async fn new_addresses_are_proxied_only_if_their_name_is() {
        let name = "edge.shop.example";
        let record = json!({"id": "old", "type": "A", "name": name, "content": "192.0.2.9", "proxied": true});
        let records = Arc::new(Mutex::new(vec![record]));
        let zone =
            Cloudflare::open(&serve(records.clone()).await, &host("shop.example"), b"good").await.unwrap();
        let [old, v4, v6] =
            ["192.0.2.9", "192.0.2.1", "2001:db8::1"].map(|it| Value::Address(it.parse().unwrap()));
        zone.change(name, &[v4.clone(), v6, Value::Txt("text".to_owned())], &[old]).await.unwrap();
        zone.change("direct.shop.example", &[v4], &[]).await.unwrap();
        let records = records.lock().unwrap();
        assert_eq!(
            Vec::from_iter(records.iter().map(|it| it["proxied"] == true)),
            [true, true, false, false]
        );
    }

    #[tokio::test]
    async fn a_wrong_token_or_zone_names_the_permissions() {
        let api = serve(Records::default()).await;
        for (zone, token, cause) in
            [("shop.example", "hunter2", "Invalid access token"), ("b.example", "good", "no zone")]
        {
            let error =
                Cloudflare::open(&api, &host(zone), token.as_bytes()).await.err().unwrap().to_string();
            assert!(
                error.contains(cause) && error.contains("DNS:Edit") && !error.contains("hunter2"),
                "{error}"
            );
        }
    }
}
