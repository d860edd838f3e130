//! What a client asks for.

use crate::{ApiError, Body, BoxError};
use bytes::Bytes;
use docker_core::{
    endpoints::Row,
    json,
    query::Query,
    registry_auth,
    routing::{RouteError, find},
    version::ApiVersion,
};
use futures::{FutureExt, Stream};
use http::{HeaderMap, Request, header};
use http_body_util::{BodyDataStream, BodyExt, Limited};
use hyper::upgrade::OnUpgrade;
use proto::wire::RegistryLogin;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// The largest object that a client may send, in bytes: a config of 1000 KiB in base64 fits in.
const OBJECT_BYTES_MAX: usize = 4 << 20;

/// How long a client may go on sending what nobody wants.
const DISCARD_MAX: Duration = Duration::from_secs(10);

/// One call, after its endpoint was found.
#[derive(Debug)]
pub struct Call {
    /// The endpoint.
    pub row: &'static Row,
    /// The version of the API that the client speaks.
    pub version: ApiVersion,
    /// The name or id in the path; empty for endpoints that have none.
    pub name: String,
    /// The parameters behind the `?`.
    pub query: Query,
    /// The headers.
    pub headers: HeaderMap,
    /// The way to the connection itself, for endpoints that clients take it over for.
    pub upgrade: Option<OnUpgrade>,
    body: Body,
}

impl Call {
    /// Finds out what a request is for.
    pub fn read(request: Request<Body>) -> Result<Call, RouteError> {
        let (mut parts, body) = request.into_parts();
        let route = find(parts.method.as_str(), parts.uri.path())?;
        Ok(Call {
            row: route.row,
            version: route.version,
            name: route.name,
            query: Query::parse(parts.uri.query().unwrap_or_default()),
            headers: parts.headers,
            upgrade: parts.extensions.remove(),
            body,
        })
    }

    /// The login for an image's registry that the client sent along.
    pub fn registry_login(&self, image: &str) -> Result<Option<RegistryLogin>, ApiError> {
        let header = self.headers.get("x-registry-auth").map(|value| value.to_str().unwrap_or("?"));
        header
            .map_or(Ok(None), |header| registry_auth::login(header, image))
            .map_err(|error| ApiError::bad_request(error.to_string()))
    }

    /// The version that the client last saw of the object it changes; docker asks for one each time.
    pub fn version_seen(&self, kind: &str) -> Result<u64, ApiError> {
        self.query.value("version")?.ok_or_else(|| {
            let name = &self.name;
            ApiError::bad_request(format!(
                "invalid {kind} version: add ?version=N with the current Version.Index of {kind} {name}"
            ))
        })
    }

    /// What the client sends, as it arrives.
    pub fn into_pieces(self) -> impl Stream<Item = Result<Bytes, BoxError>> + Send {
        BodyDataStream::new(self.body)
    }

    /// Reads what the client still sends and forgets it, for a while: one that can't finish does not listen to the answer.
    pub async fn discard(mut self) {
        let all = async { while let Some(Ok(_)) = self.body.frame().await {} };
        let _ = tokio::time::timeout(DISCARD_MAX, all).await;
    }

    /// Decodes the body as Go does, and ignores unknown fields. The content type must be JSON: browsers let pages of any origin
    /// send other types to local ports.
    pub async fn json<T: DeserializeOwned>(&mut self) -> Result<T, ApiError> {
        self.check_content_type()?;
        let body = self.whole_body().await?;
        self.decode(&body)
    }

    /// Like [`Call::json`], but returns `None` for an empty body.
    pub async fn optional_json<T: DeserializeOwned>(&mut self) -> Result<Option<T>, ApiError> {
        let body = self.whole_body().await?;
        if body.trim_ascii().is_empty() {
            return Ok(None);
        }
        self.check_content_type()?;
        self.decode(&body).map(Some)
    }

    fn check_content_type(&self) -> Result<(), ApiError> {
        let sent = self.headers.get(header::CONTENT_TYPE).map(|value| value.to_str().unwrap_or("?"));
        let media_type = sent.unwrap_or_default().split(';').next().unwrap_or_default().trim();
        if media_type.eq_ignore_ascii_case("application/json") {
            return Ok(());
        }
        Err(ApiError::bad_request(format!(
            "unsupported Content-Type header ({media_type}): must be 'application/json'"
        )))
    }

    async fn whole_body(&mut self) -> Result<Bytes, ApiError> {
        // Boxed, because the compiler cannot otherwise prove that the future is `Send`.
        let body = Limited::new(&mut self.body, OBJECT_BYTES_MAX).collect().boxed().await;
        let body =
            body.map_err(|error| ApiError::bad_request(format!("cannot read the request body: {error}")))?;
        Ok(body.to_bytes())
    }

    fn decode<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, ApiError> {
        let schema = match self.row.path.split('/').nth(1) {
            Some("services") => &json::SERVICE,
            Some("swarm" | "nodes" | "secrets" | "configs") => &json::CLUSTER,
            _ => &json::ENGINE,
        };
        schema.decode(body).map_err(|error| ApiError::bad_request(format!("invalid JSON: {error}")))
    }
}
