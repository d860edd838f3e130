//! A client outside the cluster: curl for single requests, and rustls where a test needs the connection.

use anyhow::{Context, Result, ensure};
use std::{
    fs,
    io::{BufReader, Write},
    net::SocketAddr,
    process::Command,
};
use tempfile::NamedTempFile;
use tests::cluster::{Load, Response, SOON, TestCluster, TlsClient, TlsStream, inside};

/// A client that trusts one CA.
pub struct Client<'a> {
    cluster: &'a TestCluster,
    tls: TlsClient,
    root: NamedTempFile,
}

/// An HTTP/1.1 connection to a proxy.
pub struct Connection {
    pub stream: BufReader<TlsStream>,
    host: String,
}

impl<'a> Client<'a> {
    pub fn new(cluster: &'a TestCluster, root_pem: &str) -> Result<Self> {
        let root = NamedTempFile::new()?;
        fs::write(root.path(), root_pem)?;
        Ok(Self { cluster, tls: TlsClient::new(root_pem)?, root })
    }

    /// Returns a client that trusts the cluster's internal CA.
    pub fn internal(cluster: &'a TestCluster) -> Result<Self> {
        Self::new(cluster, &cluster.shoal(&["cert", "ca"])?)
    }

    /// Runs curl against a node, whatever the URL's host is. `arguments` are split at whitespace.
    pub fn curl(&self, node: &str, arguments: &str) -> Result<Response> {
        let mut curl = Command::new("curl");
        curl.args([
            "--disable",
            "--silent",
            "--show-error",
            "--include",
            "--noproxy",
            "*",
            "--max-time",
            "60",
        ]);
        curl.arg("--connect-to").arg(format!("::{}:", self.cluster.node(node).addr()));
        curl.arg("--cacert").arg(self.root.path()).args(arguments.split_whitespace());
        let output = inside(&self.cluster.outside(), || curl.output())?.context("cannot run curl")?;
        ensure!(
            output.status.success(),
            "curl {arguments} at {node}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        let mut rest = output.stdout.as_slice();
        let head = Response::read_head(&mut rest)?;
        Ok(Response { body: String::from_utf8_lossy(rest).into_owned(), ..head })
    }

    /// Runs curl against the first manager, and checks the status and that the body has these lines.
    pub fn expect(&self, arguments: &str, status: u16, lines: &[&str]) -> Result<Response> {
        let response = self.curl("m1", arguments)?;
        let is_expected = response.status == status && lines.iter().all(|line| has_line(&response, line));
        ensure!(is_expected, "curl {arguments}: expected {status} with {lines:?}, got {response:#?}");
        Ok(response)
    }

    /// Checks that the TLS handshake for a host fails because the proxy has no certificate for it.
    pub fn expect_no_certificate(&self, host: &str) -> Result<()> {
        let error = self.curl("m1", &format!("--insecure https://{host}/")).err();
        let error = format!("{:#}", error.with_context(|| format!("the handshake for {host} succeeded"))?);
        ensure!(error.contains("curl: (35)"), "{error}");
        Ok(())
    }

    /// Waits until every node responds with this status.
    pub fn await_status(&self, arguments: &str, status: u16) -> Result<()> {
        self.cluster.names().iter().try_for_each(|node| {
            self.cluster.wait_until(&format!("{node} responds to {arguments} with {status}"), SOON, || {
                let response = self.curl(node, arguments)?;
                ensure!(response.status == status, "{response:?}");
                Ok(true)
            })
        })
    }

    pub fn connect(&self, node: &str, host: &str) -> Result<Connection> {
        let stream = self.tls.connect(&self.cluster.outside(), self.addr(node), host)?;
        Ok(Connection { stream: BufReader::new(stream), host: host.to_owned() })
    }

    /// Returns the serial number of the certificate that a node serves, after verifying it.
    pub fn serial(&self, node: &str, host: &str) -> Result<String> {
        let connection = self.connect(node, host)?;
        let chain = connection.stream.get_ref().conn.peer_certificates();
        let leaf = chain.and_then(|chain| chain.first()).context("no certificate")?;
        let (_, leaf) = x509_parser::parse_x509_certificate(leaf)?;
        Ok(hex::encode(leaf.raw_serial()).trim_start_matches('0').to_owned())
    }

    /// Waits until every node serves the certificate with this serial number, in hex.
    pub fn await_serial(&self, host: &str, serial: &str) -> Result<()> {
        self.cluster.names().iter().try_for_each(|node| {
            self.cluster.wait_until(&format!("{node} serves certificate {serial} for {host}"), SOON, || {
                let served = self.serial(node, host)?;
                ensure!(served == serial.trim_start_matches('0'), "it serves {served}");
                Ok(true)
            })
        })
    }

    /// Starts sending requests for a host to every node.
    pub fn load(&self, host: &str) -> Load {
        let addrs: Vec<SocketAddr> = self.cluster.names().iter().map(|node| self.addr(node)).collect();
        Load::start_https(self.cluster.outside(), &addrs, host, &self.tls)
    }

    /// Checks that no request for a host fails before, during and after a change.
    pub fn under_load(&self, host: &str, name: &str, change: impl FnOnce() -> Result<()>) -> Result<()> {
        let load = self.load(host);
        let await_responses = || {
            let enough = load.answered() + 50;
            self.cluster.wait_until("50 more requests succeed", SOON, || Ok(load.answered() >= enough))
        };
        let outcome = await_responses().and_then(|()| change()).and_then(|()| await_responses());
        let mut tally = load.end()?;
        tally.failed.sort();
        ensure!(
            tally.failed.is_empty(),
            "{name}: {} requests failed and {} succeeded; the change ended with {outcome:?}; the first failures: {:#?}",
            tally.failed.len(),
            tally.answered,
            Vec::from_iter(tally.failed.iter().take(20))
        );
        outcome.with_context(|| name.to_owned())
    }

    fn addr(&self, node: &str) -> SocketAddr {
        (self.cluster.node(node).addr(), 443).into()
    }
}

impl Connection {
    /// Sends a GET request without waiting for the response.
    pub fn send(&mut self, path: &str, headers: &[&str]) -> Result<()> {
        let first = format!("GET {path} HTTP/1.1\r\nHost: {}\r\n", self.host);
        let request = headers.iter().fold(first, |request, header| request + header + "\r\n") + "\r\n";
        self.stream.get_mut().write_all(request.as_bytes())?;
        Ok(self.stream.get_mut().flush()?)
    }

    /// Sends `count` requests for `/`, and returns the host name of the task that served each.
    pub fn tasks(&mut self, count: usize, headers: &[&str]) -> Result<Vec<String>> {
        let request = |_| -> Result<String> {
            self.send("/", headers)?;
            task_of(&Response::read(&mut self.stream)?)
        };
        (0..count).map(request).collect()
    }
}

/// Returns the host name of the task that sent a response.
pub fn task_of(response: &Response) -> Result<String> {
    let task = response.body.lines().find_map(|line| line.strip_prefix("task="));
    Ok(task.with_context(|| format!("not a task's response: {response:?}"))?.to_owned())
}

pub fn has_line(response: &Response, expected: &str) -> bool {
    response.body.lines().any(|line| line == expected)
}
