//! SeaweedFS as an S3 server with HTTPS, on the host outside the cluster.

use crate::routes::authority::{Authority, DAY};
use anyhow::{Result, ensure};
use serde_json::json;
use std::{
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, Output},
};
use tempfile::TempDir;
use tests::{
    cluster::{SOON, TestCluster, inside},
    typed::with_input,
};

/// The access key with full access.
pub const WRITER: &str = "writer";
/// The access key that can only read.
pub const READER: &str = "reader";
/// The secret key of both.
pub const SECRET: &str = "open-sesame";
const PORT: u16 = 8333;
const ARGUMENTS: &str = "-logtostderr server -dir=/tmp -ip=127.0.0.1 -master.telemetry=false -master.peers=none \
    -volume.max=32 -volume.minFreeSpace=1MiB -s3 -s3.config=s3.json -s3.cert.file=leaf.pem -s3.key.file=leaf.pem \
    -s3.port.iceberg=0";
/// Its Unix sockets have fixed paths in /tmp, so each server gets its own. The binary may be below the real one.
const WITH_PRIVATE_TMP: &str =
    r#"ip link set lo up; exec 3<"$0"; mount --bind . /tmp; exec /proc/self/fd/3 "$@""#;

/// Returns the binary that `deploy/check` installs, or reports that it is missing.
pub fn seaweedfs() -> Option<PathBuf> {
    let binary = env::var_os("SHOAL_TEST_SEAWEEDFS").map(PathBuf::from).filter(|path| path.exists());
    if binary.is_none() {
        test_skip::missing_tool("SeaweedFS in SHOAL_TEST_SEAWEEDFS");
    }
    binary
}

/// A server with one bucket. Dropping it kills the server.
pub struct Bucket {
    /// The URL of a prefix in the bucket, as Shoal and restic take it.
    pub url: String,
    /// The root of the server's certificate.
    pub ca_file: PathBuf,
    endpoint: String,
    server: Child,
    dir: TempDir,
}

impl Bucket {
    /// Starts the server and creates the bucket. Call it early: SeaweedFS delays writes during its first 20 seconds.
    pub fn start(cluster: &TestCluster, binary: &Path) -> Result<Self> {
        let (ip, dir, authority) = (cluster.outside_addr(), tempfile::tempdir()?, Authority::new()?);
        let identity = |name: &str, actions: &[&str]| {
            let credentials = json!({ "accessKey": name, "secretKey": SECRET });
            json!({ "name": name, "credentials": [credentials], "actions": actions })
        };
        let identities =
            [identity(WRITER, &["Admin", "Read", "Write", "List"]), identity(READER, &["Read", "List"])];
        fs::write(dir.path().join("s3.json"), json!({ "identities": identities }).to_string())?;
        fs::write(dir.path().join("leaf.pem"), authority.issue(&ip.to_string(), 1, DAY)?.bundle())?;
        let ca_file = dir.path().join("ca.pem");
        fs::write(&ca_file, &authority.root_pem)?;

        let log = File::create(dir.path().join("log"))?;
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-ec", WITH_PRIVATE_TMP]).arg(binary).args(ARGUMENTS.split(' '));
        command.args([format!("-s3.ip.bind={ip}"), format!("-s3.port={PORT}")]);
        command.env_clear().env("PATH", "/usr/sbin:/usr/bin");
        command.current_dir(dir.path()).stdout(log.try_clone()?).stderr(log);
        let server = inside(&cluster.outside(), || command.spawn())??;
        let endpoint = format!("https://{ip}:{PORT}/backups");
        let bucket = Self { url: format!("s3:{endpoint}/prod"), endpoint, ca_file, server, dir };
        cluster.wait_until("SeaweedFS creates the bucket", SOON, || {
            bucket.request(cluster, "PUT").map(|_| true)
        })?;
        Ok(bucket)
    }

    /// Returns the names of the objects. restic names its files after their content.
    pub fn objects(&self, cluster: &TestCluster) -> Result<Vec<String>> {
        let listing = self.request(cluster, "GET")?;
        ensure!(listing.contains("<IsTruncated>false"), "{listing}");
        let names = listing.split("<Key>").skip(1).filter_map(|rest| rest.split('<').next());
        Ok(names.filter(|name| !name.ends_with('/')).map(str::to_owned).collect())
    }

    fn request(&self, cluster: &TestCluster, method: &str) -> Result<String> {
        let mut curl = Command::new("curl");
        curl.args("--disable -fsS --noproxy * --max-time 60 --aws-sigv4 aws:amz:us-east-1:s3".split(' '));
        curl.args(["-X", method, "-H", "x-amz-content-sha256:UNSIGNED-PAYLOAD"]);
        curl.args(["--user", &format!("{WRITER}:{SECRET}"), &self.endpoint, "--cacert"]).arg(&self.ca_file);
        let output = inside(&cluster.outside(), || curl.output())??;
        ensure!(output.status.success(), "{output:?}\n{}", fs::read_to_string(self.dir.path().join("log"))?);
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Runs `shoal swarm backup COMMAND` on m1, with these credentials and the bucket's URL.
    pub fn run(
        &self,
        cluster: &TestCluster,
        command: &str,
        access_key: &str,
        secret: &str,
    ) -> Result<Output> {
        let (ca, url) = (self.ca_file.display(), &self.url);
        let line = format!(
            "swarm backup {command} --access-key {access_key} --secret-key-stdin --ca-file {ca} {url}"
        );
        with_input(cluster.spawn_with_input("m1", &Vec::from_iter(line.split_whitespace()))?, secret.into())
    }
}

impl Drop for Bucket {
    fn drop(&mut self) {
        if let Err(error) = self.server.kill().and_then(|()| self.server.wait()) {
            eprintln!("cannot stop SeaweedFS: {error}");
        }
    }
}
