//! A small registry on loopback that can hold back, refuse, and lie.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

use super::archives::TestImage;
use crate::Digest;

/// Is a way in which a registry delivers a blob.
#[derive(Clone, Copy)]
pub enum Lie {
    /// As many bytes as it should be, but others.
    OtherBytes,
    /// Fewer bytes than announced, then a closed connection.
    BrokenOff,
    /// Fewer bytes, announced as if that were all.
    CutShort,
    /// More bytes than the manifest says.
    TooLong,
    /// Half of the bytes the first time, then a closed connection; later it is honest.
    BrokenOnce,
}

#[derive(Default)]
struct Content {
    /// By tag or digest.
    manifests: BTreeMap<String, Vec<u8>>,
    blobs: BTreeMap<Digest, Vec<u8>>,
    lies: BTreeMap<Digest, Lie>,
    /// Wanted in the header `Authorization`, if any.
    authorization: Option<String>,
    /// What is exchanged for that at `/token`, if anything, with the address of that place.
    identity: Option<(String, String)>,
    /// Every path asked for below `/v2/`.
    requests: Vec<String>,
    /// How often it was asked for headers only.
    looks: usize,
    /// Whether it sends parts of blobs.
    has_ranges: bool,
    /// Whether it refuses to be asked for parts.
    refuses_ranges: bool,
    /// Where the parts began that were asked for.
    parts: Vec<usize>,
    /// What was sent of answers that have no end, in bytes.
    endless: u64,
    /// A blob that is not sent yet.
    held_back: Option<Digest>,
}

/// Serves until it is dropped.
pub struct Registry {
    pub address: SocketAddr,
    content: Arc<Mutex<Content>>,
    /// Blobs are sent as long as there are permits; each takes one.
    gate: Arc<Semaphore>,
    server: JoinHandle<()>,
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl Registry {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let content = Arc::new(Mutex::new(Content::default()));
        let gate = Arc::new(Semaphore::new(1000));
        let (shared, opening) = (content.clone(), gate.clone());
        let server = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                // A client that goes away in the middle is none of the server's business.
                tokio::spawn(serve(stream, shared.clone(), opening.clone()));
            }
        });
        Self { address, content, gate, server }
    }

    pub fn push(&self, tag: &str, image: &TestImage) {
        self.push_manifest(tag, image.manifest());
        self.content.lock().unwrap().blobs.extend(image.blobs());
    }

    pub fn push_manifest(&self, tag: &str, manifest: Vec<u8>) {
        let mut content = self.content.lock().unwrap();
        content.manifests.insert(Digest::of(&manifest).to_string(), manifest.clone());
        content.manifests.insert(tag.to_owned(), manifest);
    }

    pub fn lie(&self, blob: Digest, lie: Lie) {
        self.content.lock().unwrap().lies.insert(blob, lie);
    }

    pub fn be_honest(&self) {
        self.content.lock().unwrap().lies.clear();
    }

    /// Sends parts of blobs from now on, if it is asked for them.
    pub fn send_parts(&self) {
        self.content.lock().unwrap().has_ranges = true;
    }

    /// Answers nothing from now on but an error if it is asked for parts of blobs.
    pub fn refuse_parts(&self) {
        self.content.lock().unwrap().refuses_ranges = true;
    }

    /// Returns where the parts of blobs began that were asked for.
    pub fn parts(&self) -> Vec<usize> {
        self.content.lock().unwrap().parts.clone()
    }

    /// Returns how much was sent of answers that have no end, in bytes.
    pub fn sent_endlessly(&self) -> u64 {
        self.content.lock().unwrap().endless
    }

    /// Loses a blob.
    pub fn forget(&self, blob: Digest) {
        self.content.lock().unwrap().blobs.remove(&blob);
    }

    /// Returns this registry as a mirror of another one.
    pub fn as_mirror_of(&self, other: &Registry) -> crate::Mirror {
        format!("{}=http://{}", other.address, self.address).parse().unwrap()
    }

    pub fn want_authorization(&self, value: &str) {
        self.content.lock().unwrap().authorization = Some(value.to_owned());
    }

    /// Wants what it gives for an identity token.
    pub fn want_identity(&self, token: &str) {
        self.want_authorization("Bearer pass");
        let place = format!("http://{}/token", self.address);
        self.content.lock().unwrap().identity = Some((token.to_owned(), place));
    }

    /// Holds back all blobs until the gate is opened.
    pub fn close_gate(&self) {
        self.gate.forget_permits(usize::MAX);
    }

    pub fn open_gate(&self) {
        self.gate.add_permits(1000);
    }

    /// Holds back one blob, and no other any more.
    pub fn hold_back(&self, blob: Option<Digest>) {
        self.content.lock().unwrap().held_back = blob;
    }

    /// Counts the requests whose path ends like this.
    pub fn requests(&self, end: &str) -> usize {
        self.content.lock().unwrap().requests.iter().filter(|path| path.ends_with(end)).count()
    }

    /// Counts the requests for headers only.
    pub fn looks(&self) -> usize {
        self.content.lock().unwrap().looks
    }

    pub fn requests_for_blobs(&self) -> usize {
        self.content.lock().unwrap().requests.iter().filter(|path| path.contains("/blobs/")).count()
    }

    pub fn reference(&self, rest: &str) -> crate::Reference {
        format!("{}/{rest}", self.address).parse().unwrap()
    }
}

async fn serve(stream: TcpStream, content: Arc<Mutex<Content>>, gate: Arc<Semaphore>) -> std::io::Result<()> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    if !first[0].is_ascii_uppercase() {
        // A TLS handshake, which clients try first on loopback.
        return Ok(());
    }
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    stream.read_line(&mut request).await?;
    let (mut authorization, mut from, mut length) = (None, None, 0);
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        let Some((name, value)) = line.trim().split_once(": ") else { break };
        if name.eq_ignore_ascii_case("authorization") {
            authorization = Some(value.to_owned());
        } else if name.eq_ignore_ascii_case("range") {
            from = value.strip_prefix("bytes=").and_then(|range| range.trim_end_matches('-').parse().ok());
        } else if name.eq_ignore_ascii_case("content-length") {
            length = value.parse().unwrap_or(0);
        }
    }
    let mut sent = vec![0; length];
    stream.read_exact(&mut sent).await?;
    let path = request.split([' ', '?']).nth(1).unwrap_or_default().to_owned();
    if let Some((_, status)) = path.split_once("/manifests/endless-") {
        return send_endlessly(stream, status, &content).await;
    }
    if path.contains("/blobs/") {
        content.lock().unwrap().requests.push(path.clone());
        let permit = gate.acquire().await;
        permit.map_err(std::io::Error::other)?.forget();
        let is_held_back = || {
            let held_back = content.lock().unwrap().held_back;
            held_back.is_some_and(|blob| path.ends_with(&blob.to_string()))
        };
        while is_held_back() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
    let mut answer = match path.rsplit('/').next() {
        Some("list") => tags(&request, &content.lock().unwrap()),
        Some("token") => give_token(&request, &String::from_utf8_lossy(&sent), &content.lock().unwrap()),
        _ => answer(&path, authorization.as_deref(), from, &mut content.lock().unwrap()),
    };
    if request.starts_with("PUT ") && answer.starts_with(b"HTTP/1.1 200 ") {
        answer = response("201 Created", &format!("Location: {path}\r\n"), b"", 0);
    }
    if request.starts_with("HEAD ") {
        content.lock().unwrap().looks += 1;
        let end = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n");
        answer.truncate(end.map_or(answer.len(), |end| end + 4));
    }
    stream.write_all(&answer).await?;
    stream.shutdown().await
}

/// Answers until the client has enough.
async fn send_endlessly(
    mut stream: BufReader<TcpStream>,
    status: &str,
    content: &Mutex<Content>,
) -> std::io::Result<()> {
    stream.write_all(format!("HTTP/1.1 {status} Whatever\r\nConnection: close\r\n\r\n").as_bytes()).await?;
    loop {
        stream.write_all(&[b' '; 1 << 16]).await?;
        content.lock().unwrap().endless += 1 << 16;
    }
}

fn answer(path: &str, authorization: Option<&str>, from: Option<usize>, content: &mut Content) -> Vec<u8> {
    if !path.contains("/blobs/") {
        content.requests.push(path.to_owned());
    }
    if content.authorization.is_some() && content.authorization.as_deref() != authorization {
        let wanted = match &content.identity {
            Some((_, place)) => format!("Bearer realm=\"{place}\",service=\"test\""),
            None => "Basic realm=\"test\"".to_owned(),
        };
        return response("401 Unauthorized", &format!("WWW-Authenticate: {wanted}\r\n"), b"", 0);
    }
    let last = path.rsplit('/').next().unwrap_or_default();
    if path == "/v2/" {
        return response("200 OK", "", b"{}", 2);
    }
    if path.contains("/manifests/")
        && let Some(manifest) = content.manifests.get(last)
    {
        let digest = Digest::of(manifest);
        let headers = format!("Content-Type: application/json\r\nDocker-Content-Digest: {digest}\r\n");
        return response("200 OK", &headers, manifest, manifest.len());
    }
    if let Ok(digest) = last.parse()
        && let Some(blob) = content.blobs.get(&digest)
    {
        content.parts.extend(from);
        if from.is_some() && content.refuses_ranges {
            return response("416 Range Not Satisfiable", "", b"", 0);
        }
        let lie = content.lies.get(&digest).copied();
        if let Some(Lie::BrokenOnce) = lie {
            content.lies.remove(&digest);
        }
        return match from.filter(|_| content.has_ranges && lie.is_none()) {
            Some(from) => {
                let range = format!("Content-Range: bytes {from}-{}/{}\r\n", blob.len() - 1, blob.len());
                response("206 Partial Content", &range, &blob[from..], blob.len() - from)
            }
            None => lying(blob, lie),
        };
    }
    let body = br#"{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown"}]}"#;
    response("404 Not Found", "Content-Type: application/json\r\n", body, body.len())
}

/// Gives a token to who sends the identity token as OAuth wants it.
fn give_token(request: &str, form: &str, content: &Content) -> Vec<u8> {
    let has = |pair: &str| form.split('&').any(|sent| sent == pair);
    let is_known = |(token, _): &(String, String)| has(&format!("refresh_token={token}"));
    let is_asked =
        has("grant_type=refresh_token") && has("service=test") && form.contains("scope=repository");
    if request.starts_with("POST ") && is_asked && content.identity.as_ref().is_some_and(is_known) {
        let token = br#"{"access_token":"pass"}"#;
        return response("200 OK", "", token, token.len());
    }
    response("401 Unauthorized", "", b"", 0)
}

/// Tells two tags at a time, however many are asked for. The image `many` has no end of them.
fn tags(request: &str, content: &Content) -> Vec<u8> {
    if request.contains("/many/") {
        let body = serde_json::json!({ "name": "many", "tags": vec!["1.1"; 60_000] }).to_string();
        let link = "Link: </v2/many/tags/list?last=1.1>; rel=\"next\"\r\n";
        return response("200 OK", link, body.as_bytes(), body.len());
    }
    let last = request.split(['?', '&', ' ']).find_map(|part| part.strip_prefix("last=")).unwrap_or_default();
    let is_next = |name: &&String| !name.starts_with("sha256:") && name.as_str() > last;
    let mut tags = content.manifests.keys().filter(is_next);
    let page: Vec<&String> = tags.by_ref().take(2).collect();
    let link = match (page.last(), tags.next()) {
        (Some(last), Some(_)) => format!("Link: </v2/app/tags/list?last={last}&n=2>; rel=\"next\"\r\n"),
        _ => String::new(),
    };
    let body = serde_json::json!({ "name": "app", "tags": page }).to_string();
    response("200 OK", &link, body.as_bytes(), body.len())
}

fn lying(blob: &[u8], lie: Option<Lie>) -> Vec<u8> {
    let half = &blob[..blob.len() / 2];
    match lie {
        None => response("200 OK", "", blob, blob.len()),
        Some(Lie::OtherBytes) => response("200 OK", "", &vec![b'x'; blob.len()], blob.len()),
        Some(Lie::BrokenOff | Lie::BrokenOnce) => response("200 OK", "", half, blob.len()),
        Some(Lie::CutShort) => response("200 OK", "", half, half.len()),
        Some(Lie::TooLong) => response("200 OK", "", &[blob, blob].concat(), 2 * blob.len()),
    }
}

fn response(status: &str, headers: &str, body: &[u8], length: usize) -> Vec<u8> {
    let head = format!("HTTP/1.1 {status}\r\n{headers}Content-Length: {length}\r\nConnection: close\r\n\r\n");
    [head.as_bytes(), body].concat()
}
