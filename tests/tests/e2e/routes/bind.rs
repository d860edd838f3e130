//! Debian's BIND on the host outside the cluster. It serves `shop.example`, which a TSIG key can update, and the static
//! `other.example`, which delegates its challenge to the former.

use anyhow::{Context, Result, ensure};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Write,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Command, Output},
};
use tempfile::TempDir;
use tests::cluster::{SOON, TestCluster, inside};

pub const SECRET: &str = "c2hvYWwgdGVzdHMgc2hvYWwgdGVzdHMgc2hvYWwgdGU=";

const CONFIG: &str = r#"
options {
    directory "."; pid-file none; session-keyfile none; notify no; dnssec-validation no;
    // Only a recursive query follows a CNAME into another zone. No other name resolves.
    allow-recursion { any; }; forward only; forwarders { 127.0.0.1 port 1; };
    listen-on { ADDRESS; }; listen-on-v6 { none; };
};
controls { };
key "shoal" { algorithm hmac-sha256; secret "SECRET"; };
zone "shop.example" {
    type primary; file "shop";
    update-policy { deny shoal name edge.shop.example. TXT; grant shoal zonesub ANY; };
};
zone "other.example" { type primary; file "other"; };
"#;
const APEX: &str = "$TTL 60\n@ SOA ns.shop.example. admin 1 60 60 600 1\n@ NS ns.shop.example.\n";

/// The server. Dropping it stops it and prints its log.
pub struct Bind {
    pub address: SocketAddr,
    namespace: PathBuf,
    process: Child,
    dir: TempDir,
}

impl Bind {
    pub fn start(cluster: &TestCluster) -> Result<Self> {
        let (namespace, ip, dir) = (cluster.outside(), cluster.outside_addr(), tempfile::tempdir()?);
        let file = |name: &str| dir.path().join(name);
        fs::write(file("named.conf"), CONFIG.replace("ADDRESS", &ip.to_string()).replace("SECRET", SECRET))?;
        fs::write(
            file("shop"),
            format!(
                "{APEX}ns A {ip}\nedge A 192.0.2.9\n*.cname CNAME edge\n_acme-challenge.apps TXT foreign\n"
            ),
        )?;
        fs::write(file("other"), format!("{APEX}_acme-challenge CNAME other.delegated.shop.example.\n"))?;
        // Debian's AppArmor profile confines the installed path to its own directories.
        let copied = Command::new("cp").arg("/usr/sbin/named").arg(dir.path()).status()?;
        ensure!(copied.success(), "cannot copy named: install the package bind9");
        let mut named = Command::new(file("named"));
        named
            .args(["-g", "-n", "1", "-c", "named.conf"])
            .current_dir(dir.path())
            .stderr(File::create(file("log"))?);
        let process = inside(&namespace, || named.spawn())??;
        let bind = Self { address: (ip, 53).into(), namespace, process, dir };
        let from_m1 = || dig(&cluster.node("m1").namespace(), bind.address, "SOA", "shop.example");
        cluster.wait_until("BIND serves the zone", SOON, || Ok(!from_m1()?.is_empty()))?;
        let loopback =
            inside(&bind.namespace, || Command::new("ip").args(["link", "set", "lo", "up"]).status())??;
        ensure!(loopback.success(), "cannot bring up the loopback interface");
        Ok(bind)
    }

    /// Runs `dns zone add` for `shop.example` with a secret.
    pub fn add_zone(&self, cluster: &TestCluster, secret: &str) -> Result<Output> {
        let options =
            format!("--provider rfc2136 --server {0} --resolver {0} --key-name shoal", self.address.ip());
        let line = format!("dns zone add {options} --token-stdin shop.example");
        let mut child = cluster.spawn_with_input("m1", &Vec::from_iter(line.split(' ')))?;
        writeln!(child.stdin.take().context("no stdin")?, "{secret}")?;
        Ok(child.wait_with_output()?)
    }

    /// Returns the data of a name's records.
    pub fn records(&self, kind: &str, name: &str) -> Result<BTreeSet<String>> {
        dig(&self.namespace, self.address, kind, name)
    }
}

fn dig(namespace: &Path, server: SocketAddr, kind: &str, name: &str) -> Result<BTreeSet<String>> {
    let mut dig = Command::new("dig");
    dig.args(["+short", "+tries=1", &format!("@{}", server.ip()), name, kind]);
    let output =
        inside(namespace, || dig.output())?.context("cannot run dig: install the package bind9-dnsutils")?;
    ensure!(output.status.success(), "dig {name}: {}", String::from_utf8_lossy(&output.stdout));
    Ok(String::from_utf8(output.stdout)?.lines().map(|line| line.trim_matches('"').to_owned()).collect())
}

impl Drop for Bind {
    fn drop(&mut self) {
        if let Err(error) = self.process.kill().and_then(|()| self.process.wait()) {
            eprintln!("cannot stop BIND: {error}");
        }
        eprintln!("--- BIND:\n{}", fs::read_to_string(self.dir.path().join("log")).unwrap_or_default());
    }
}
