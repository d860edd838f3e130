//! ntfy and aiosmtpd on the host outside the cluster.

use super::Background;
use crate::routes::printed;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{
    env,
    fs::{self, File},
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::Command,
};
use tests::{
    cluster::{SOON, TestCluster, inside},
    typed::with_input,
};

/// Debian's interpreter, which finds Debian's modules.
const PYTHON: &str = "/usr/bin/python3";

/// Returns the ntfy that `deploy/check` installs, or reports that it or aiosmtpd is missing.
pub fn installed() -> Option<PathBuf> {
    if !Command::new(PYTHON).args(["-c", "import aiosmtpd"]).status().is_ok_and(|status| status.success()) {
        test_skip::missing_tool("python3-aiosmtpd");
        return None;
    }
    let binary = env::var_os("SHOAL_TEST_NTFY").map(PathBuf::from).filter(|path| path.exists());
    if binary.is_none() {
        test_skip::missing_tool("ntfy in SHOAL_TEST_NTFY");
    }
    binary
}

/// Both servers, with the channels `phone` and `mail`.
pub struct Receivers<'a> {
    cluster: &'a TestCluster,
    pub topic_url: String,
    /// The kind and the object of each message so far.
    expected: Vec<(&'static str, String)>,
    _servers: [Background; 2],
}

impl<'a> Receivers<'a> {
    /// Starts the servers, and creates and tests their channels.
    pub fn start(cluster: &'a TestCluster, binary: &Path) -> Result<Self> {
        let [http, smtp] = [8090, 8025].map(|port| SocketAddr::from((cluster.outside_addr(), port)));
        fs::write(cluster.dir().join("ntfy.yml"), "visitor-request-limit-burst: 100000\n")?;
        let mut ntfy = Command::new(binary);
        ntfy.args(["serve", "--config", "ntfy.yml", "--listen-http", &http.to_string()]);
        let mut aiosmtpd = Command::new(PYTHON);
        aiosmtpd.args(["-u", "-m", "aiosmtpd", "--nosetuid", "--listen", &smtp.to_string()]);
        let servers = [serve(cluster, "ntfy", ntfy, http)?, serve(cluster, "aiosmtpd", aiosmtpd, smtp)?];

        let topic_url = format!("http://{http}/private-topic");
        create_channel(cluster, "phone", "--type ntfy", &topic_url)?;
        let options = "--type smtp --from shoal@shop.test --to ops@shop.test";
        create_channel(cluster, "mail", options, &format!("smtp://{smtp}?tls=off"))?;
        for name in ["phone", "mail"] {
            cluster.shoal(&["alert", "channel", "test", name])?;
        }
        let mut receivers = Self { cluster, topic_url, expected: Vec::new(), _servers: servers };
        receivers.expect("Test:", "")?;
        Ok(receivers)
    }

    /// Waits for the next message, and checks that each server has received exactly the expected ones.
    pub fn expect(&mut self, kind: &'static str, object: &str) -> Result<()> {
        self.expected.push((kind, object.to_owned()));
        self.expect_no_more()
    }

    /// Waits until both servers have a message with this title.
    pub fn expect_among_others(&self, title: &str) -> Result<()> {
        self.cluster.wait_until(&format!("both servers receive `{title}`"), 2 * SOON, || {
            let received = [self.ntfy_titles()?, self.mail_subjects()?];
            ensure!(received.iter().all(|all| all.iter().any(|it| it == title)), "they have {received:#?}");
            Ok(true)
        })
    }

    /// Waits for the messages that are expected so far, and checks that there are no others.
    pub fn expect_no_more(&self) -> Result<()> {
        let mut received = [Vec::new(), Vec::new()];
        self.cluster.wait_until(&format!("both servers receive {:?}", self.expected), 2 * SOON, || {
            received = [self.ntfy_titles()?, self.mail_subjects()?];
            ensure!(
                received.iter().all(|titles| titles.len() >= self.expected.len()),
                "they have {received:#?}"
            );
            Ok(true)
        })?;
        for titles in received {
            let mut pairs = titles.iter().zip(&self.expected);
            let agrees = pairs
                .all(|(title, (kind, object))| title.starts_with(*kind) && title.contains(object.as_str()));
            ensure!(agrees && titles.len() == self.expected.len(), "{titles:#?} are not {:?}", self.expected);
        }
        Ok(())
    }

    /// Checks that the URL of `phone` is neither listed nor logged.
    pub fn ensure_url_is_hidden(&self) -> Result<()> {
        let mut output = printed(self.cluster, "alert channel ls --format json")?;
        for node in self.cluster.names() {
            output += &fs::read_to_string(self.cluster.node(&node).log())?;
        }
        ensure!(!output.contains(&self.topic_url), "a channel's URL is listed or logged");
        Ok(())
    }

    fn ntfy_titles(&self) -> Result<Vec<String>> {
        let mut curl = Command::new("curl");
        curl.args("--disable -fsS --noproxy * --max-time 30".split(' '))
            .arg(format!("{}/json?poll=1", self.topic_url));
        let output = inside(&self.cluster.outside(), || curl.output())??;
        ensure!(output.status.success(), "{output:?}");
        let title = |line: &str| -> Result<String> {
            let message: Value = serde_json::from_str(line)?;
            Ok(message["title"].as_str().context("a message has no title")?.to_owned())
        };
        String::from_utf8(output.stdout)?.lines().map(title).collect()
    }

    /// aiosmtpd's default handler prints each message.
    fn mail_subjects(&self) -> Result<Vec<String>> {
        let printed = fs::read_to_string(self.cluster.dir().join("aiosmtpd.log"))?;
        let complete = printed.rsplit_once("END MESSAGE").map_or("", |(complete, _)| complete);
        let unfolded = complete.replace("\n ", " ");
        Ok(unfolded.lines().filter_map(|line| line.strip_prefix("Subject: ")).map(str::to_owned).collect())
    }
}

/// Starts a server on the host outside the cluster, and waits until it listens.
pub fn serve(
    cluster: &TestCluster,
    name: &str,
    mut command: Command,
    address: SocketAddr,
) -> Result<Background> {
    let loopback = || Command::new("ip").args(["link", "set", "lo", "up"]).status();
    ensure!(inside(&cluster.outside(), loopback)??.success());
    let log = File::create(cluster.dir().join(format!("{name}.log")))?;
    command.env_clear().current_dir(cluster.dir()).stdout(log);
    let server = Background(inside(&cluster.outside(), || command.spawn())??);
    cluster.wait_until(&format!("{name} listens"), SOON, || {
        Ok(inside(&cluster.outside(), || TcpStream::connect(address))?.is_ok())
    })?;
    Ok(server)
}

/// Creates a channel, and returns the command's standard output.
pub fn create_channel(cluster: &TestCluster, name: &str, options: &str, url: &str) -> Result<String> {
    let line = format!("alert channel create --url-stdin {options} {name}");
    let output = with_input(cluster.spawn_with_input("m1", &Vec::from_iter(line.split(' ')))?, url.into())?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}
