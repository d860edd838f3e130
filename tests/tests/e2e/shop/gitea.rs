//! Gitea on the host outside the cluster, with HTTPS from a CA of the test's own, and its built-in SSH server.

use crate::{
    git::new_key,
    monitoring::{Background, receivers::serve},
    routes::authority::{Authority, DAY},
};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{
    env, fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
};
use tests::cluster::{TestCluster, inside};

pub const USER: &str = "team";
/// It needs escaping in a URL.
pub const PASSWORD: &str = "p@ss:w/rd%20x";
const ESCAPED_PASSWORD: &str = "p%40ss%3Aw%2Frd%2520x";
/// The host of the dashboard, which Gitea resolves to the first manager.
pub const DASHBOARD: &str = "ui.test";

/// Returns the Gitea that `deploy/check` installs, or reports that it is missing.
pub fn installed() -> Option<PathBuf> {
    let binary = env::var_os("SHOAL_TEST_GITEA").map(PathBuf::from).filter(|path| path.exists());
    if binary.is_none() {
        test_skip::missing_tool("gitea in SHOAL_TEST_GITEA");
    }
    binary
}

pub struct Gitea<'a> {
    cluster: &'a TestCluster,
    address: SocketAddr,
    /// The file with the root certificate.
    pub ca_file: String,
    _server: Background,
}

impl<'a> Gitea<'a> {
    pub fn start(cluster: &'a TestCluster, binary: &Path) -> Result<Self> {
        let (home, host) = (cluster.dir().join("gitea"), cluster.outside_addr());
        fs::create_dir(&home)?;
        let authority = Authority::new()?;
        let leaf = authority.issue(&host.to_string(), 1, DAY)?;
        new_key(&home, "host_key")?;
        let dir = home.display();
        let config = format!(
            "I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true\nWORK_PATH = {dir}\n\
             [server]\nPROTOCOL = https\nHTTP_ADDR = {host}\nROOT_URL = https://{host}:3000/\nLOCAL_ROOT_URL = https://{host}:3000/\n\
             CERT_FILE = {dir}/cert.pem\nKEY_FILE = {dir}/key.pem\nSTART_SSH_SERVER = true\nLFS_START_SERVER = true\nBUILTIN_SSH_SERVER_USER = git\n\
             SSH_LISTEN_HOST = {host}\nSSH_PORT = 2222\nSSH_SERVER_HOST_KEYS = {dir}/host_key\n\
             [database]\nDB_TYPE = sqlite3\n[security]\nINSTALL_LOCK = true\n[oauth2]\nENABLED = false\n\
             [cron.update_checker]\nENABLED = false\n[webhook]\nALLOWED_HOST_LIST = {DASHBOARD}\nSKIP_TLS_VERIFY = true\n"
        );
        let hosts = format!("{} {DASHBOARD}\n", cluster.node("m1").addr());
        for (name, text) in [
            ("app.ini", &config),
            ("cert.pem", &leaf.cert_pem),
            ("key.pem", &leaf.key_pem),
            ("ca.pem", &authority.root_pem),
            ("hosts", &hosts),
        ] {
            fs::write(home.join(name), text)?;
        }
        let script = r#"export HOME=$1 USER=root PATH=${0%/*}:/usr/bin:/bin
            mount --bind "$1/hosts" /etc/hosts
            "$0" -c "$1/app.ini" migrate
            "$0" -c "$1/app.ini" admin user create --username "$2" --password "$3" --email team@git.test --must-change-password=false
            exec "$0" -c "$1/app.ini" web"#;
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-ec", script]).arg(binary).arg(&home).args([USER, PASSWORD]);
        let address = SocketAddr::from((host, 3000));
        let server = serve(cluster, "gitea", command, address)?;
        Ok(Self { cluster, address, ca_file: format!("{dir}/ca.pem"), _server: server })
    }

    /// Creates a private repository, and returns the URL to push to.
    pub fn create_repository(&self, name: &str) -> Result<String> {
        self.post(
            "user/repos",
            &serde_json::json!({"name": name, "private": true, "default_branch": "main"}),
        )?;
        Ok(format!("https://{USER}:{ESCAPED_PASSWORD}@{}/{USER}/{name}.git", self.address))
    }

    pub fn ssh_url(&self, name: &str) -> String {
        format!("ssh://git@{}:2222/{USER}/{name}.git", self.address.ip())
    }

    pub fn https_url(&self, name: &str) -> String {
        format!("https://{USER}@{}/{USER}/{name}.git", self.address)
    }

    /// Calls the API as the owner of the repositories.
    pub fn post(&self, path: &str, body: &Value) -> Result<()> {
        let mut curl = Command::new("curl");
        curl.args([
            "--disable",
            "--fail-with-body",
            "-sS",
            "--noproxy",
            "*",
            "--max-time",
            "60",
            "--cacert",
            &self.ca_file,
        ]);
        curl.args(["--user", &format!("{USER}:{PASSWORD}"), "--json", &body.to_string()]);
        curl.arg(format!("https://{}/api/v1/{path}", self.address));
        let output = inside(&self.cluster.outside(), || curl.output())?.context("cannot run curl")?;
        ensure!(output.status.success(), "{path}: {output:?}");
        Ok(())
    }
}
