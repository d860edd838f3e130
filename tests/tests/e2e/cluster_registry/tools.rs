//! skopeo, buildah and the Docker client against a registry with TLS.

use super::{ADDR, credentials};
use anyhow::{Context, Result, ensure};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use serde_json::json;
use std::{
    fs,
    io::ErrorKind,
    net::{Ipv4Addr, SocketAddr, TcpStream},
    path::Path,
    process::Command,
};
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients},
    images,
};

/// Writes `cert.pem` and `key.pem` for an address, and their certificate authority as `trusted/ca.crt`.
fn write_certificate(dir: &Path, addr: Ipv4Addr) -> Result<()> {
    let (mut params, ca_key) = (CertificateParams::new([])?, KeyPair::generate()?);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    fs::create_dir_all(dir.join("trusted"))?;
    fs::write(dir.join("trusted/ca.crt"), params.self_signed(&ca_key)?.pem())?;
    let (mut server, key) = (CertificateParams::new([addr.to_string()])?, KeyPair::generate()?);
    server.distinguished_name.push(DnType::CommonName, "registry");
    fs::write(dir.join("cert.pem"), server.signed_by(&key, &Issuer::new(params, ca_key))?.pem())?;
    Ok(fs::write(dir.join("key.pem"), key.serialize_pem())?)
}

/// Runs a command line, split at spaces, in the worker's network and the test's directory. Returns its output.
fn run(cluster: &TestCluster, line: &str) -> Result<String> {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words).current_dir(cluster.dir()).env("REGISTRY_AUTH_FILE", cluster.dir().join("auth.json"));
    command.env("NO_PROXY", "*").env("no_proxy", "*");
    let output = cluster.on(cluster.node("w1").exec_in_netns(move || command.output()))?;
    let output =
        output.with_context(|| format!("cannot run `{line}`: install the packages of deploy/check"))?;
    ensure!(output.status.success(), "`{line}` failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

fn rejected(result: Result<String>, expected: &str) -> Result<()> {
    let error = format!("{:#}", result.err().with_context(|| format!("no error `{expected}`"))?);
    ensure!(error.contains(expected), "`{expected}` is not in: {error}");
    Ok(())
}

#[test]
fn skopeo_buildah_and_docker_push_and_pull_and_pushed_images_run() -> Result<()> {
    let tls = tempfile::tempdir()?;
    let file = |name: &str| tls.path().join(name).display().to_string();
    let (cert, key) = (file("cert.pem"), file("key.pem"));
    write_certificate(tls.path(), Ipv4Addr::LOCALHOST)?;
    let args = ["--registry-addr", "0.0.0.0", "--registry-tls-cert", &cert, "--registry-tls-key", &key];
    let cluster = TestCluster::start_with(1, 1, &args)?;
    // The manager's address is known only now, and the files are read at startup.
    let m1 = cluster.node("m1");
    write_certificate(tls.path(), m1.addr())?;
    cluster.on(m1.stop())?;
    cluster.on(m1.start())?;
    cluster.wait_until("m1 is the leader", SOON, || Ok(cluster.shoal(&["node", "ls"]).is_ok()))?;
    let (registry, certs) = (format!("{}:5000", m1.addr()), file("trusted"));
    let (otto, vera) =
        (credentials(&cluster, "otto", "operator", &[])?, credentials(&cluster, "vera", "viewer", &[])?);
    let token = otto.trim_start_matches("otto:");

    let config = json!({ "Cmd": ["sleep", "1000000"], "StopSignal": "SIGKILL" });
    images::busybox(&cluster.dir().join("base.tar"), "base:1", config)?;
    let skopeo = |args: String| run(&cluster, &format!("skopeo --insecure-policy {args}"));
    let push = format!("--dest-cert-dir {certs} docker-archive:base.tar docker://{registry}/base:1");
    rejected(skopeo(format!("copy --dest-creds {vera} {push}")), "vera is a viewer")?;
    cluster.wait_until("the registry accepts a login", SOON, || {
        skopeo(format!("login --cert-dir {certs} -u otto -p {token} {registry}")).map(|_| true)
    })?;
    skopeo(format!("copy --digestfile pushed {push}"))?;
    skopeo(format!("copy --src-cert-dir {certs} --src-creds {vera} docker://{registry}/base:1 dir:pulled"))?;
    let pulled = super::sha256(&fs::read(cluster.dir().join("pulled/manifest.json"))?);
    ensure!(pulled == fs::read_to_string(cluster.dir().join("pushed"))?);

    let buildah = |store: &str, args: String| {
        let root = cluster.dir().join(store).display().to_string();
        run(&cluster, &format!("buildah --storage-driver vfs --root {root} --runroot {root}-run {args}"))
    };
    fs::write(cluster.dir().join("greeting"), "hello")?;
    buildah("first", format!("from --cert-dir {certs} --name work {registry}/base:1"))?;
    buildah("first", "copy work greeting /greeting".into())?;
    let built = buildah("first", "commit --quiet work app".into())?;
    buildah("first", format!("push --cert-dir {certs} app docker://{registry}/team/app:2"))?;
    ensure!(buildah("second", format!("pull --quiet --cert-dir {certs} {registry}/team/app:2"))? == built);

    let image = "shoal.internal/team/app:2";
    for (name, constraint) in [("app", "node.role==worker"), ("beside", "node.role==manager")] {
        cluster.shoal(&["service", "create", "-q", "--name", name, "--constraint", constraint, image])?;
    }
    let (app, on_manager) = (cluster.container("app")?, cluster.container("beside")?);
    ensure!(cluster.shoal(&["exec", "app", "cat", "/greeting"])? == "hello");
    let to = SocketAddr::from((m1.addr(), 5000));
    let connect = move || TcpStream::connect_timeout(&to, SOON).map(drop).map_err(|error| error.kind());
    ensure!(app.inside(connect)? == Ok(()));
    ensure!(
        on_manager.inside(connect)? == Err(ErrorKind::ConnectionRefused),
        "the port is open to its own node's containers"
    );
    rejected(
        skopeo(format!("delete --cert-dir {certs} docker://{registry}/team/app:2")),
        "used by a service",
    )?;

    for (number, client) in docker_clients()?.iter().enumerate() {
        let settings = file(&format!("docker-{number}"));
        let ask = |args: &[&str]| {
            docker(client, &m1.docker_socket(), &[&["--config", settings.as_str()], args].concat())
        };
        let (base, copy) = (format!("{ADDR}/base:1"), format!("{ADDR}/copy:{number}"));
        rejected(ask(&["login", "-u", "otto", "-p", "wrong", ADDR]), "denied access")?;
        ensure!(ask(&["login", "-u", "otto", "-p", token, ADDR])?.contains("Login Succeeded"));
        ask(&["pull", &base])?;
        ask(&["tag", &base, &copy])?;
        ask(&["push", &copy])?;
        skopeo(format!("copy --src-cert-dir {certs} docker://{registry}/copy:{number} dir:copy-{number}"))?;
    }
    cluster.finish()
}
