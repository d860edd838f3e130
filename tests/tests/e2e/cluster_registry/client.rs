//! A minimal HTTP client, which can also send what real clients do not.

use super::{ADDR, sha256};
use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    io::{Read, Write},
    net::TcpStream,
};
use tests::cluster::{SOON, TestCluster};

/// One user's client for the registry on one node's loopback.
#[derive(Clone, Copy)]
pub struct Client<'a> {
    pub cluster: &'a TestCluster,
    pub node: &'a str,
    /// `NAME:TOKEN`, or empty for none.
    pub credentials: &'a str,
}

pub struct Response {
    request: String,
    pub status: u16,
    headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

impl Client<'_> {
    /// Connects, and sends the head of a request such as `GET /v2/`. Each header is a line without its line break.
    pub fn begin(&self, request: &str, headers: &[&str]) -> Result<TcpStream> {
        let connecting = self.cluster.node(self.node).exec_in_netns(|| TcpStream::connect(ADDR));
        let mut stream = self.cluster.on(connecting)??;
        stream.set_read_timeout(Some(SOON))?;
        let mut head = format!("{request} HTTP/1.1\r\nHost: {ADDR}\r\nConnection: close\r\n");
        if !self.credentials.is_empty() {
            head += &format!("Authorization: Basic {}\r\n", STANDARD.encode(self.credentials));
        }
        head.extend(headers.iter().flat_map(|header| [*header, "\r\n"]));
        stream.write_all(format!("{head}\r\n").as_bytes())?;
        Ok(stream)
    }

    /// Sends a request. Its body gets a `Content-Length` unless `headers` has a `Transfer-Encoding`.
    pub fn send(&self, request: &str, headers: &[&str], body: &[u8]) -> Result<Response> {
        let length = format!("Content-Length: {}", body.len());
        let mut headers = headers.to_vec();
        if !headers.iter().any(|header| header.starts_with("Transfer-Encoding")) {
            headers.push(&length);
        }
        let mut stream = self.begin(request, &headers)?;
        stream.write_all(body).with_context(|| format!("cannot send {request}"))?;
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes).with_context(|| format!("no response to {request}"))?;
        let end = bytes.windows(4).position(|window| window == b"\r\n\r\n").context("incomplete response")?;
        let head = std::str::from_utf8(&bytes[..end])?;
        let headers = head.lines().filter_map(|line| line.split_once(": "));
        Ok(Response {
            request: request.to_owned(),
            status: head.split(' ').nth(1).context("no status")?.parse()?,
            headers: headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect(),
            body: bytes[end + 4..].to_vec(),
        })
    }

    /// Sends a request without a body.
    pub fn call(&self, request: &str) -> Result<Response> {
        self.send(request, &[], b"")
    }

    /// Opens an upload, and returns its location.
    pub fn open(&self, name: &str) -> Result<String> {
        Ok(self.call(&format!("POST /v2/{name}/blobs/uploads/"))?.is(202)?.header("location").to_owned())
    }

    /// Uploads a blob in one request.
    pub fn push_blob(&self, name: &str, blob: &[u8]) -> Result<Response> {
        self.send(&format!("POST /v2/{name}/blobs/uploads/?digest={}", sha256(blob)), &[], blob)
    }

    pub fn push_manifest(&self, name: &str, reference: &str, manifest: &Value) -> Result<Response> {
        let content_type = format!("Content-Type: {}", manifest["mediaType"].as_str().unwrap_or_default());
        let request = format!("PUT /v2/{name}/manifests/{reference}");
        self.send(&request, &[&content_type], manifest.to_string().as_bytes())
    }
}

impl Response {
    /// Returns a header by its lowercase name, or an empty string.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    pub fn json(&self) -> Result<Value> {
        Ok(serde_json::from_slice(&self.body)?)
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Checks the status.
    pub fn is(self, status: u16) -> Result<Self> {
        ensure!(
            self.status == status,
            "{}: {} instead of {status}: {:.500}",
            self.request,
            self.status,
            self.text()
        );
        Ok(self)
    }

    /// Checks a header.
    pub fn has(self, name: &str, value: &str) -> Result<Self> {
        ensure!(self.header(name) == value, "{}: {name} is not `{value}`: {:?}", self.request, self.headers);
        Ok(self)
    }

    /// Checks the status and the error code.
    pub fn fails(self, status: u16, code: &str) -> Result<Self> {
        let this = self.is(status)?.has("content-type", "application/json")?;
        ensure!(this.json()?["errors"][0]["code"] == code, "{}: not {code}: {}", this.request, this.text());
        Ok(this)
    }
}
