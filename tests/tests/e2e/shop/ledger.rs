//! A customer who uploads and reads all the time over HTTPS, never retries a request, and records what the shop acknowledged.

use anyhow::{Context, Result, ensure};
use std::{
    io::{BufReader, Write},
    mem,
    net::{SocketAddr, TcpStream},
    path::PathBuf,
    sync::{Arc, Mutex, Weak},
    thread,
    time::Duration,
};
use tests::cluster::{Response, SOON, TestCluster, TlsClient, inside};

pub const HOST: &str = "shop.test";
/// Allows for one lost SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(300);

/// Like a browser, it connects to the next address of the host if one is down.
#[derive(Clone)]
struct Client {
    namespace: PathBuf,
    addrs: Vec<SocketAddr>,
    tls: TlsClient,
}

#[derive(Default)]
struct Records {
    /// The products whose upload succeeded, in order. The picture of each is its name.
    acknowledged: Vec<String>,
    failures: Vec<String>,
}

/// The customer's records. Dropping them stops the requests.
pub struct Ledger {
    client: Client,
    records: Arc<Mutex<Records>>,
}

impl Client {
    fn request(&mut self, method: &str, path: &str, body: &str) -> Result<String> {
        self.addrs.rotate_left(1);
        let connect =
            || self.addrs.iter().find_map(|addr| TcpStream::connect_timeout(addr, CONNECT_TIMEOUT).ok());
        let stream = inside(&self.namespace, connect)?.context("no node accepts a connection")?;
        stream.set_read_timeout(Some(SOON))?;
        let mut stream = self.tls.handshake(stream, HOST)?;
        let head = format!("{method} {path} HTTP/1.1\r\nHost: {HOST}\r\nContent-Length: {}", body.len());
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes())?;
        let response =
            Response::read(&mut BufReader::new(stream)).with_context(|| format!("{method} {path}"))?;
        ensure!(response.status == 200, "{method} {path}: {} {}", response.status, response.body);
        Ok(response.body)
    }

    fn browse(mut self, records: &Weak<Mutex<Records>>) {
        for number in 0.. {
            let Some(records) = records.upgrade() else { return };
            let name = format!("p{number}");
            let upload = self.request("PUT", &format!("/products/{name}"), &name);
            let page = self.request("GET", "/stats", "");
            let mut records = records.lock().unwrap();
            records.acknowledged.extend(upload.is_ok().then_some(name));
            records
                .failures
                .extend([upload, page].into_iter().filter_map(|it| Some(format!("{:#}", it.err()?))));
            drop(records);
            thread::sleep(PAUSE);
        }
    }
}

impl Ledger {
    pub fn start(cluster: &TestCluster) -> Result<Self> {
        let addrs = cluster.names().iter().map(|name| (cluster.node(name).addr(), 443).into()).collect();
        let tls = TlsClient::new(&cluster.shoal(&["cert", "ca"])?)?;
        let (client, records) = (Client { namespace: cluster.outside(), addrs, tls }, Arc::default());
        let (customer, weak) = (client.clone(), Arc::downgrade(&records));
        thread::spawn(move || customer.browse(&weak));
        Ok(Self { client, records })
    }

    pub fn get(&self, path: &str) -> Result<String> {
        self.client.clone().request("GET", path, "")
    }

    pub fn acknowledged(&self) -> Vec<String> {
        self.records.lock().unwrap().acknowledged.clone()
    }

    /// Waits until the shop accepts uploads, and returns the failures since the last call.
    pub fn take_failures(&self, cluster: &TestCluster) -> Result<Vec<String>> {
        let before = self.acknowledged().len();
        cluster.wait_until("the shop accepts uploads", 3 * SOON, || {
            Ok(self.acknowledged().len() > before + 1)
        })?;
        Ok(mem::take(&mut self.records.lock().unwrap().failures))
    }
}
