//! The program by the name of docker's daemon: started as test suites and units start that one, and used by docker's client.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::{
    fs,
    io::{Read, Write},
    os::{
        fd::OwnedFd,
        unix::net::{UnixDatagram, UnixListener, UnixStream},
    },
    path::Path,
    process::{Command, Stdio},
};
use tests::{
    cluster::SOON,
    docker_clients::docker_clients,
    docker_daemon::{Machine, done, refused},
    images,
};

/// What suites give besides the folders.
const USUAL: [&str; 5] = [
    "--userland-proxy=false",
    "--storage-driver=overlay2",
    "--containerd-namespace=a",
    "--containerd=/run/containerd/containerd.sock",
    "--swarm-default-advertise-addr=eth0",
];

#[test]
fn two_daemons_on_one_machine_are_started_with_dockers_flags_and_files() -> Result<()> {
    let clients = docker_clients()?;
    let Some(client) = clients.last() else { return Ok(()) };
    let machine = Machine::new()?;
    let file = machine.text("daemon.json");
    let mut settings = json!({ "labels": ["zone=a"], "insecure-registries": ["r.lan:5000", "10.9.0.0/16"], "registry-mirrors": ["https://m.lan"], "log-driver": "json-file" });
    settings["bip"] = json!("10.210.0.1/24");
    settings["default-address-pools"] = json!([{ "base": "10.211.0.0/16", "size": 26 }]);
    settings["default-ulimits"] = json!({ "nofile": { "Name": "nofile", "Soft": 700, "Hard": 900 } });
    settings["default-shm-size"] = json!("8M");
    (settings["init"], settings["no-new-privileges"]) = (json!(true), json!(true));
    (settings["default-cgroupns-mode"], settings["mtu"]) = (json!("private"), json!(1380));
    settings["log-opts"] = json!({ "max-file": "7" });
    (settings["cgroup-parent"], settings["debug"]) = (json!("default-parent"), json!(true));
    fs::write(&file, settings.to_string())?;
    let mut first = machine.start("a", &[&USUAL[..], &["--config-file", &file]].concat())?;
    let second = machine.start("b", &USUAL)?;

    let pid_file = machine.path("a.pid");
    ensure!(fs::read_to_string(&pid_file)? == first.pid().to_string());
    let again = machine.dockerd("c", &["--pidfile", &machine.text("a.pid")])?.status()?;
    let said = fs::read_to_string(machine.path("c.log"))?;
    let expected = format!("process {} from PID file `{}` is still running", first.pid(), pid_file.display());
    ensure!(!again.success() && said.contains(&expected), "{said}");
    let both = machine.dockerd("d", &["--config-file", &file, "--label", "zone=b"])?.status()?;
    let said = fs::read_to_string(machine.path("d.log"))?;
    ensure!(!both.success() && said.contains("--label: is set both as a flag and in the"), "{said}");

    let image = machine.path("image.tar");
    images::busybox(&image, "test:1", json!({ "Cmd": ["sleep", "1000000"], "StopSignal": "SIGKILL" }))?;
    for (daemon, port, name) in [(&first, "2377", "a"), (&second, "2378", "b")] {
        let docker = |args: &[&str]| daemon.docker(client, args);
        docker(&["swarm", "init", "--listen-addr", &format!("0.0.0.0:{port}")])?;
        docker(&["load", "-i", &image.display().to_string()])?;
        docker(&["service", "create", "--quiet", "--detach=false", "--name", "web", "test:1"])?;
        ensure!(docker(&["service", "ls", "--format", "{{.Name}} {{.Replicas}}"])? == "web 1/1\n");
        let info: Value = serde_json::from_str(&docker(&["info", "--format", "{{json .}}"])?)?;
        ensure!(info["DockerRootDir"] == machine.text(&format!("{name}.data/shoal")), "{info}");
        ensure!(info["Swarm"]["NodeAddr"] == "192.0.2.1", "{info}");
        let own = json!([info["Labels"], info["RegistryConfig"]["IndexConfigs"]["r.lan:5000"]["Secure"]]);
        ensure!(own == if name == "a" { json!([["zone=a"], false]) } else { json!([[], null]) }, "{own}");
        let networks = info["RegistryConfig"]["InsecureRegistryCIDRs"].to_string();
        ensure!(networks.contains("10.9.0.0/16") == (name == "a"), "{networks}");
        let mirrors = if name == "a" { json!(["https://m.lan/"]) } else { json!([]) };
        ensure!(info["RegistryConfig"]["Mirrors"] == mirrors, "{info}");
    }
    check_defaults(|args| first.docker(client, args))?;
    over_ssh(&machine, client, &first.host())?;

    first.docker(client, &["swarm", "leave", "--force"])?;
    first.stop()?;
    ensure!(!pid_file.exists(), "the file of a daemon that has ended is still there");
    Ok(())
}

/// Checks that daemon.json applies to networks, tasks and containers, unless they have settings of their own.
fn check_defaults(docker: impl Fn(&[&str]) -> Result<String>) -> Result<()> {
    let limits = "sh;-c;echo $(ulimit -n) $(busybox grep shm /proc/mounts | busybox grep -o 'size=[0-9]*k')";
    let inspected = "{{.HostConfig.ShmSize}} {{len .HostConfig.Ulimits}} {{.HostConfig.LogConfig.Config}}";
    let process =
        "sh;-c;echo $(($$ == 1)) $(busybox grep NoNewPrivs /proc/self/status) $(cat /sys/class/net/eth0/mtu)";
    docker(&["network", "create", "pooled"])?;
    for (line, expected) in [
        (
            "network;inspect;-f;{{(index .IPAM.Config 0).Subnet}};bridge;pooled".to_owned(),
            "10.210.0.0/24\n10.211.0.0/26",
        ),
        (format!("exec;web.1;{limits}"), "700 size=8192k"),
        (format!("run;--name=plain;test:1;{limits}"), "700 size=8192k"),
        (format!("run;--rm;--ulimit=nofile=800;--shm-size=64m;test:1;{limits}"), "800 size=65536k"),
        (format!("inspect;-f;{inspected};plain"), "8388608 1 map[max-file:7]"),
        ("inspect;-f;{{.HostConfig.CgroupnsMode}} {{.HostConfig.Init}};plain".to_owned(), "private true"),
        (format!("run;--rm;--network=pooled;test:1;{process}"), "0 NoNewPrivs: 1 1380"),
        (
            format!("run;--rm;--init=false;--security-opt=no-new-privileges=false;test:1;{process}"),
            "1 NoNewPrivs: 0 1380",
        ),
        (
            "run;--rm;--cgroupns=host;test:1;busybox;grep;-om1;/default-parent/;/proc/self/cgroup".to_owned(),
            "/default-parent/",
        ),
        ("info;-f;{{.Debug}}".to_owned(), "true"),
        ("inspect;-f;{{.HostConfig.CgroupParent}};plain".to_owned(), "/default-parent"),
        ("rm;plain".to_owned(), "plain"),
        ("container;prune;-f;--filter=label=absent".to_owned(), "Total reclaimed space: 0B"),
        ("events;--since=1h;--until=-1s;--filter=event=prune;--format={{.Type}}".to_owned(), "container"),
        ("network;rm;pooled".to_owned(), "pooled"),
    ] {
        let output = docker(&line.split(';').collect::<Vec<_>>())?;
        ensure!(output.trim() == expected, "{line}: {output}");
    }
    Ok(())
}

/// Lets docker's client and ours call by an `ssh` that runs everything on the same machine.
fn over_ssh(machine: &Machine, client: &Path, host: &str) -> Result<()> {
    let ssh = machine.path("bin/ssh");
    let script = "#!/bin/sh\nwhile [ \"$1\" != docker ] && [ \"$1\" != shoal ]; do shift; done\n\
                  export DOCKER_HOST=$REMOTE SHOAL_HOST=$REMOTE\nexec \"$@\"\n";
    fs::write(&ssh, script)?;
    fs::set_permissions(&ssh, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
    let path = format!("{}:{}", machine.text("bin"), std::env::var("PATH")?);
    for client in [client, &machine.path("bin/docker")] {
        let input: Vec<u8> = (0..3_000_000_u32).map(|place| (place * 7 / 3) as u8).collect();
        let mut command = machine.command(client);
        command.env("PATH", &path).env("REMOTE", host).env("DOCKER_HOST", "ssh://me@far");
        command.args(["exec", "-i", "web.1", "cat"]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (mut stdin, sent) = (child.stdin.take().context("its input")?, input.clone());
        let writer = std::thread::spawn(move || stdin.write_all(&sent));
        // `cat` ends only when it hears that the input has.
        let output = child.wait_with_output()?;
        writer.join().map_err(|_| anyhow::anyhow!("the writer panicked"))??;
        let length = output.stdout.len();
        ensure!(output.status.success() && output.stdout == input, "{}: {length} bytes", client.display());
    }
    Ok(())
}

#[test]
fn the_daemon_speaks_http_through_a_program_on_its_machine() -> Result<()> {
    let machine = Machine::new()?;
    let daemon = machine.start("a", &[])?;
    let mut command = machine.command(machine.path("bin/docker"));
    command.args(["--host", &daemon.host(), "system", "dial-stdio"]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let mut stdin = child.stdin.take().context("its input")?;
    stdin.write_all(b"GET /_ping HTTP/1.1\r\nHost: docker\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    child.stdout.take().context("its output")?.read_to_string(&mut answer)?;
    ensure!(answer.starts_with("HTTP/1.1 200 OK") && answer.ends_with("OK"), "{answer}");
    // It ends with the daemon's answer, though its input has not.
    ensure!(child.wait()?.success());
    drop(stdin);
    Ok(())
}

#[test]
fn systemd_opens_the_socket_and_hears_that_the_daemon_has_started() -> Result<()> {
    let machine = Machine::new()?;
    let (socket, notices) = (machine.path("activated.sock"), machine.path("notices.sock"));
    let (opened, notified) = (UnixListener::bind(&socket)?, UnixDatagram::bind(&notices)?);
    notified.set_read_timeout(Some(SOON))?;
    // The first socket of a service is its descriptor 3.
    let script = "exec 3<&0 </dev/null; export LISTEN_PID=$$ LISTEN_FDS=1; exec \"$0\" \"$@\"";
    let daemon = machine.dockerd("a", &["--host", "fd://"])?;
    let mut started = Command::new("sh");
    started.args(["-c", script]).arg(daemon.get_program()).args(daemon.get_args());
    started.stdin(OwnedFd::from(opened)).stderr(fs::File::create(machine.path("a.log"))?);
    started.env("NOTIFY_SOCKET", &notices).stdout(Stdio::null());
    let mut daemon = machine.spawn("a", &mut started)?;
    let mut notice = [0; 64];
    let length = notified.recv(&mut notice).with_context(|| format!("no notice came: {}", daemon.log()))?;
    ensure!(&notice[..length] == b"READY=1");
    let mut client = UnixStream::connect(&socket)?;
    client.write_all(b"GET /_ping HTTP/1.1\r\nHost: docker\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    client.read_to_string(&mut answer)?;
    ensure!(answer.starts_with("HTTP/1.1 200 OK"), "{answer}");
    daemon.stop()
}

#[test]
fn a_port_that_others_reach_is_for_clients_with_a_certificate() -> Result<()> {
    let machine = Machine::new()?;
    let open = machine.dockerd("open", &["--host", "tcp://0.0.0.0:2375"])?.status()?;
    let said = fs::read_to_string(machine.path("open.log"))?;
    ensure!(!open.success() && said.contains("--host: `tcp://0.0.0.0:2375`: anyone who"), "{said}");

    let (server, user, stranger) = (machine.path("server"), machine.path("user"), machine.path("stranger"));
    certificates::write(&[&server, &user])?;
    certificates::write(&[&stranger])?;
    let file = |name: &str| server.join(name).display().to_string();
    let (ca, cert, key) = (file("ca.pem"), file("cert.pem"), file("key.pem"));
    let tls = ["--tlsverify", "--tlscacert", &ca, "--tlscert", &cert, "--tlskey", &key];
    let daemon = machine.start("a", &[&tls[..], &["--host", "tcp://0.0.0.0:2376"]].concat())?;

    let mut clients = docker_clients()?;
    clients.push(machine.path("bin/docker"));
    for client in &clients {
        let call = |folder: &Path, tls: &str| {
            let mut command = machine.command(client);
            command.env("DOCKER_HOST", "tcp://192.0.2.1:2376").env("DOCKER_CERT_PATH", folder);
            command.env("DOCKER_TLS_VERIFY", tls).args(["version", "--format", "{{.Server.Version}}"]);
            command
        };
        let version = done(&mut call(&user, "1"))?;
        ensure!(version.trim().ends_with(env!("CARGO_PKG_VERSION")), "{}: {version}", client.display());
        // Another authority's certificate; no certificate at all.
        refused(&mut call(&stranger, "1"))?;
        refused(&mut call(&user, ""))?;
    }
    through_a_context(&machine, &user)?;
    let own = machine.path("bin/docker");
    daemon.docker(&own, &["swarm", "init"])?;
    for (limit, client) in (6..).zip(&clients) {
        let mut command = machine.command(client);
        command.env("DOCKER_HOST", "tcp://192.0.2.1:2376").env("DOCKER_CERT_PATH", &user);
        command.env("DOCKER_TLS_VERIFY", "1").args(["swarm", "update", "--task-history-limit"]);
        done(command.arg(limit.to_string()))?;
    }
    let audit =
        daemon.docker(&own, &["swarm", "audit", "--format", "{{.User}} from {{.From}}: {{.Call}}"])?;
    let by_eve = audit.lines().filter(|line| line.starts_with("root by certificate of eve, "));
    let changes = by_eve.filter(|line| line.ends_with(" from 192.0.2.1: UpdateCluster")).count();
    ensure!(changes == clients.len(), "it is not written down whose certificate was shown: {audit}");
    // One that trusts the server, but shows what another authority signed.
    for name in ["cert.pem", "key.pem"] {
        fs::copy(stranger.join(name), user.join(name))?;
    }
    for client in &clients {
        let mut command = machine.command(client);
        command.env("DOCKER_CERT_PATH", &user).args(["--tlsverify", "-H", "tcp://192.0.2.1:2376", "version"]);
        refused(&mut command)?;
    }
    Ok(())
}

/// Lets docker's client keep the daemon's address and certificates, for ours to find.
fn through_a_context(machine: &Machine, certificates: &Path) -> Result<()> {
    let clients = docker_clients()?;
    let Some(client) = clients.last() else { return Ok(()) };
    let file = |name: &str| certificates.join(name).display().to_string();
    let (ca, cert, key) = (file("ca.pem"), file("cert.pem"), file("key.pem"));
    let endpoint = format!("host=tcp://192.0.2.1:2376,ca={ca},cert={cert},key={key}");
    done(machine.command(client).args(["context", "create", "far", "--docker", &endpoint]))?;
    let link = machine.path("bin/docker");
    done(machine.command(&link).args(["--context", "far", "version"]))?;
    done(machine.command(client).args(["context", "use", "far"]))?;
    done(machine.command(&link).arg("version"))?;
    let missing = refused(machine.command(&link).env("DOCKER_CONTEXT", "near").arg("version"))?;
    ensure!(missing.contains("context `near` not found"), "{missing}");
    Ok(())
}

/// Certificates as docker's documentation has people make them.
mod certificates {
    use anyhow::Result;
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
    use std::{fs, path::PathBuf};

    /// Gives each folder a certificate of one new authority, by docker's file names.
    pub fn write(folders: &[&PathBuf]) -> Result<()> {
        let mut params = CertificateParams::new([])?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate()?;
        let authority = params.self_signed(&key)?.pem();
        let issuer = Issuer::new(params, key);
        for folder in folders {
            let key = KeyPair::generate()?;
            let mut params = CertificateParams::new(["192.0.2.1".to_owned()])?;
            params.distinguished_name.push(DnType::CommonName, "eve");
            let cert = params.signed_by(&key, &issuer)?;
            fs::create_dir(folder)?;
            fs::write(folder.join("ca.pem"), &authority)?;
            fs::write(folder.join("cert.pem"), cert.pem())?;
            fs::write(folder.join("key.pem"), key.serialize_pem())?;
        }
        Ok(())
    }
}
