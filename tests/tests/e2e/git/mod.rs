//! Stacks that follow a repository on an OpenSSH server. The shop's test has a forge.

mod images_from;
mod layouts;
mod paths;
mod previews;
mod repeats;
pub(crate) mod working_copy;

use crate::{
    access::user_token,
    monitoring::{Background, receivers::serve},
    routes::{await_output, client::Client, printed, rejected, shoal},
};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{
    fs,
    io::{BufRead, BufReader},
    net::SocketAddr,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};
use tests::typed;
use tests::{
    cluster::{SOON, TestCluster},
    typed::with_input,
};
use working_copy::WorkingCopy;

const APP: &str = r#"
services:
  web:
    image: test:1
    environment: {COLOR: "${COLOR}"}
    secrets: [password]
    volumes: ["./site:/site"]
    deploy: {update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}
secrets:
  password: {environment: PASSWORD}
"#;

const BUILT_APP: &str = r#"
services:
  web:
    build: {context: ., additional_contexts: {bin: ../bin}}
    command: /busybox sleep 100000
    stop_signal: SIGKILL
    volumes: ["./site:/site:ro"]
    deploy: {update_config: {monitor: 1ms}}
"#;

/// A bare repository behind `sshd`, and a clone of it.
struct Server<'a> {
    cluster: &'a TestCluster,
    copy: WorkingCopy,
    url: String,
    sshd: Option<Background>,
}

impl<'a> Server<'a> {
    fn start(cluster: &'a TestCluster) -> Result<Self> {
        let bare = cluster.dir().join("apps.git").display().to_string();
        let copy = WorkingCopy::init(cluster, &cluster.dir().join("apps"), &bare)?;
        copy.git(&["init", "--quiet", "--bare", "--initial-branch=main", &bare])?;
        let url = format!("ssh://root@{}:2222{bare}", cluster.outside_addr());
        let mut this = Self { cluster, copy, url, sshd: None };
        this.restart("host_key")?;
        Ok(this)
    }

    /// Starts the server with a new host key.
    fn restart(&mut self, key: &str) -> Result<()> {
        let (dir, address) = (self.cluster.dir(), SocketAddr::from((self.cluster.outside_addr(), 2222)));
        fs::create_dir_all("/run/sshd")?;
        let mut sshd = Command::new("/usr/sbin/sshd");
        sshd.args(["-D", "-f", "/dev/null", "-h"]).arg(new_key(&dir, key)?);
        for option in [
            &format!("ListenAddress={address}"),
            &format!("AuthorizedKeysFile={}/authorized_keys", dir.display()),
            r#"ForceCommand=git shell -c "$SSH_ORIGINAL_COMMAND""#,
            "AuthenticationMethods=publickey",
            "PidFile=none",
            "StrictModes=no",
        ] {
            sshd.args(["-o", option]);
        }
        self.sshd = None;
        self.sshd = Some(serve(self.cluster, "sshd", sshd, address)?);
        Ok(())
    }

    fn authorize(&self, public_key: &str) -> Result<()> {
        Ok(fs::write(self.cluster.dir().join("authorized_keys"), format!("restrict {public_key}\n"))?)
    }

    /// Pushes, and returns the error of `stack sync`, which must leave the tasks as they are.
    fn push_broken(&self, message: &str) -> Result<String> {
        let before = self.cluster.running("app_web")?;
        self.copy.push(message)?;
        let error = self.cluster.refused(&["stack", "sync", "app"])?;
        ensure!(self.cluster.running("app_web")? == before, "{message} replaced tasks: {error}");
        self.copy.git(&["reset", "--quiet", "--hard", "HEAD^"])?;
        Ok(error)
    }
}

/// Generates an SSH key, and returns the path of its private half.
pub(crate) fn new_key(directory: &Path, name: &str) -> Result<PathBuf> {
    let path = directory.join(name);
    ensure!(
        Command::new("ssh-keygen")
            .args(["-q", "-t", "ed25519", "-N", "", "-f"])
            .arg(&path)
            .status()?
            .success()
    );
    Ok(path)
}

/// Runs `stack follow`, passes the deploy key and the webhook to `register`, and returns the rest of the output.
pub(crate) fn follow_with_key(
    cluster: &TestCluster,
    args: &[&str],
    register: impl FnOnce(&str, &str) -> Result<()>,
) -> Result<std::process::Output> {
    let mut child = cluster.spawn("m1", &[&["stack", "follow"], args].concat())?;
    let mut lines = BufReader::new(child.stdout.take().context("no output")?).lines();
    let mut value = || -> Result<String> {
        Ok(lines
            .next()
            .context("no key or webhook")??
            .split_once(": ")
            .context("no value")?
            .1
            .trim()
            .to_owned())
    };
    register(&value()?, &value()?)?;
    Ok(child.wait_with_output()?)
}

/// Returns a stack's source, as `--format json` prints it.
pub(crate) fn source(cluster: &TestCluster, manager: &str, stack: &str) -> Result<Value> {
    Ok(serde_json::from_str(&cluster.shoal_on(manager, &["stack", "source", "--format", "json", stack])?)?)
}

/// Waits until the last run of a stack has ended with a commit, checks its state, and returns it.
pub(crate) fn await_run(cluster: &TestCluster, stack: &str, commit: &str, state: &str) -> Result<Value> {
    let mut run = Value::Null;
    cluster.wait_until(&format!("a run of {stack} has ended with {commit}"), 3 * SOON, || {
        let source = source(cluster, "m1", stack)?;
        run = source["Git"]["Runs"].as_array().and_then(|runs| runs.last()).cloned().unwrap_or_default();
        ensure!(run["Commit"] == commit && run["State"] != "running", "{source:#}");
        Ok(true)
    })?;
    ensure!(run["State"] == state, "{}", run["Output"].as_str().unwrap_or_default());
    Ok(run)
}

/// Starts a manager that hosts the dashboard, and so receives webhooks.
fn start_cluster() -> Result<TestCluster> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    shoal(&cluster, "swarm update --dashboard ui.test")?;
    Client::internal(&cluster)?.await_status("https://ui.test/login", 200)?;
    Ok(cluster)
}

fn call_webhook(cluster: &TestCluster, url: &str) -> Result<u16> {
    // More than the buffers of the proxy and the sockets hold, so that a response cannot ignore it.
    let payload = cluster.dir().join("payload");
    fs::write(&payload, vec![b' '; 16 << 20])?;
    Ok(Client::internal(cluster)?.curl("m1", &format!("--data-binary @{} {url}", payload.display()))?.status)
}

#[test]
fn a_repository_is_deployed_on_push_and_reaches_only_its_stack() -> Result<()> {
    let cluster = start_cluster()?;
    let mut server = Server::start(&cluster)?;
    let in_task = |script: &str| cluster.shoal(&["exec", "app_web", "sh", "-c", script]);
    server.copy.write("compose.yaml", "services: {other: {image: 'test:1'}}")?;
    server.copy.write("app/compose.yaml", APP)?;
    server.copy.write("app/site/index", "first\n")?;
    server.copy.push("Add the app")?;

    let (url, mut webhook) = (format!("{}#main:app", server.url), String::new());
    let output = follow_with_key(&cluster, &["app", &url], |key, hook| {
        hook.clone_into(&mut webhook);
        await_output(&cluster, "stack source app", &["Permission denied"])?;
        server.authorize(key)
    })?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    let expected = ["Pinned the host key", "PASSWORD", "run 1 of stack app failed"];
    ensure!(!output.status.success() && expected.iter().all(|it| stderr.contains(it)), "{stderr}");
    await_output(&cluster, "stack ls", &["not deployed, run 1 failed"])?;
    shoal(&cluster, "stack env set app COLOR=teal PASSWORD=hunter22")?;
    ensure!(
        in_task("echo $COLOR $(cat /run/secrets/password) $(cat /site/index)")? == "teal hunter22 first\n"
    );
    ensure!(shoal(&cluster, "stack env ls app")? == "COLOR\nPASSWORD");
    let preview = shoal(&cluster, "stack env set --dry-run app COLOR=plum")?;
    ensure!(
        preview.contains("~ variable COLOR\n")
            && preview.contains(r#"Env.COLOR: "***""#)
            && !preview.contains("plum"),
        "{preview}"
    );

    server.copy.write("app/.env", "COLOR=tracked\nSIZE=9")?;
    server
        .copy
        .write("app/compose.yaml", &APP.replace(r#"environment: {COLOR: "${COLOR}"}"#, "env_file: .env"))?;
    server.copy.write("app/site/index", "second\n")?;
    let commit = server.copy.push("Edit the site")?;
    ensure!(
        call_webhook(&cluster, &format!("{webhook}x"))? == 404 && call_webhook(&cluster, &webhook)? == 204
    );
    await_run(&cluster, "app", &commit, "succeeded")?;
    ensure!(in_task("echo $COLOR $SIZE $(cat /site/index)")? == "teal 9 second\n");
    await_output(&cluster, "stack history app", &[&commit[..8], " git ", "Edit the site"])?;
    ensure!(cluster.shoal(&["stack", "source", "--file", "app"])?.contains("env_file: .env"));

    reject_broken_commits(&server)?;
    ensure!(printed(&cluster, "status")?.contains("did not deploy commit"));
    // The broken commits are gone from the branch, so this is a forced push.
    server.copy.push("Recover")?;
    shoal(&cluster, "stack sync app")?;

    shoal(&cluster, "stack rollback app")?;
    ensure!(printed(&cluster, "status")?.contains("shoal stack sync app"));
    ensure!(printed(&cluster, "stack env set app COLOR=plum")?.contains("only stored"));
    ensure!(in_task("echo $COLOR")? == "teal\n");
    shoal(&cluster, "stack sync app")?;
    ensure!(in_task("echo $COLOR")? == "plum\n");

    server.restart("other_host_key")?;
    rejected(&cluster, "stack sync app", "Host key verification failed")?;
    user_token(&cluster, "ops", "admin", &[])?;
    server.copy.write("app/compose.override.yaml", "services: {web: {volumes: ['/etc:/host:ro']}}")?;
    server.copy.push("Mount a host path")?;
    shoal(&cluster, &format!("stack follow --reset-host-keys --user ops app {url}"))?;
    in_task("ls /host/passwd")?;

    server.copy.write("app/compose.override.yaml", "services: {web: {labels: {new: '$NEW'}}}")?;
    let commit = server.copy.push("Use an unset variable")?;
    await_run(&cluster, "app", &commit, "failed")?;
    rejected(&cluster, "stack sync app", "shoal stack sync --yes app")?;
    let mut terminal = typed::on_terminal(
        &format!("{} stack sync app", tests::cluster::program()?.display()),
        &cluster.node("m1").socket(),
    )?;
    ensure!(typed::shown_until(&mut terminal, "[y/N] ")?.contains("become empty: NEW"));
    typed::typed(&mut terminal, "y\n")?;
    let _input = terminal.stdin.take();
    ensure!(terminal.wait_with_output()?.status.success());

    // This stack is never deployed, and its name is a prefix of the other's ID.
    let id = shoal(&cluster, "stack ls --format {{.ID}}")?;
    shoal(&cluster, &format!("stack follow --detach {} {url}", &id[..8]))?;
    shoal(&cluster, &format!("stack rm {}", &id[..8]))?;
    ensure!(shoal(&cluster, "stack ls --format {{.Name}}")? == "app");
    shoal(&cluster, "stack rm app")?;
    ensure!(call_webhook(&cluster, &webhook)? == 404);
    ensure!(shoal(&cluster, "stack ls -q")?.is_empty());
    ensure!(shoal(&cluster, "stack env ls app")?.contains("PASSWORD"));
    shoal(&cluster, "secret rm wiki_key")?;
    shoal(&cluster, "swarm update --dashboard none")?;
    drop(server);
    cluster.finish()
}

fn reject_broken_commits(server: &Server<'_>) -> Result<()> {
    let (cluster, copy) = (server.cluster, &server.copy);
    let output =
        with_input(cluster.spawn_with_input("m1", &["secret", "create", "wiki_key", "-"])?, b"key".into())?;
    ensure!(output.status.success(), "{output:?}");
    let of_manager = cluster.dir().join("authorized_keys").display().to_string();
    let missing = "No such file";
    for (text, expected) in [
        (format!("services: {{web: {{env_file: {of_manager}}}}}"), missing),
        ("include: [/usr/lib/os-release]".into(), missing),
        ("services: {web: {volumes: ['~/data:/data']}}".into(), "no home directory"),
        ("services: {web: {volumes: ['../../data:/data']}}".into(), "leaves the repository"),
        ("services: {web: {volumes: ['..:/all']}}".into(), "cannot be sent"),
        ("services: {web: {volumes: ['./gone.conf:/etc/app.conf']}}".into(), "is not in the repository"),
        ("services: {web: {volumes: ['./link:/data:ro']}}".into(), "cannot be sent"),
        (
            "{services: {web: {volumes: ['bound:/data']}}, volumes: {bound: {driver_opts: {type: none, o: bind, device: ./site}}}}"
                .into(),
            "cannot be sent",
        ),
        ("services: {web: {env_file: link}}".into(), missing),
        ("secrets: {stolen: {file: /tmp/key}}".into(), missing),
        ("secrets: {stolen: {file: ../../../request.json}}".into(), missing),
        ("services: {web: {volumes: ['/etc:/host']}}".into(), "with --user NAME"),
        (
            "services: {web: {secrets: [wiki_key]}}\nsecrets: {wiki_key: {external: true}}".into(),
            "out of scope",
        ),
        (
            "services: {job: {build: {dockerfile_inline: \"FROM scratch\\nRUN echo ${PASSWORD}\"}}}".into(),
            "echo ***",
        ),
    ] {
        copy.write("app/compose.override.yaml", &text)?;
        symlink("/usr/lib/os-release", copy.path.join("app/link"))?;
        let error = server.push_broken("Break the override")?;
        ensure!(error.contains(expected) && !error.contains("hunter22"), "{text}: {error}");
    }
    for (file, text, expected) in [
        ("app/compose.yaml", Some("services: {}"), "no service"),
        // The root has a Compose file, on which the run must not fall back.
        ("app/compose.yaml", None, "no compose.yaml"),
        ("app/.env", Some("sops_mac=ENC[]\n"), "encrypted with SOPS"),
    ] {
        match text {
            Some(text) => copy.write(file, text)?,
            None => fs::remove_file(copy.path.join(file))?,
        }
        let error = server.push_broken("Break a file")?;
        ensure!(error.contains(expected), "{file}: {error}");
    }
    Ok(())
}

#[test]
fn a_change_to_one_of_25_stacks_in_a_repository_replaces_no_other_task() -> Result<()> {
    let cluster = start_cluster()?;
    let server = Server::start(&cluster)?;
    let key = new_key(&cluster.dir(), "shared_key")?;
    server.authorize(fs::read_to_string(key.with_extension("pub"))?.trim())?;
    let stacks: Vec<String> = (1..=25).map(|number| format!("app{number}")).collect();
    for stack in &stacks {
        server.copy.write(&format!("{stack}/compose.yaml"), BUILT_APP)?;
        server
            .copy
            .write(&format!("{stack}/Dockerfile"), "FROM scratch\nCOPY --from=bin . /\nCOPY . /app\n")?;
        server.copy.write(&format!("{stack}/site/index"), "first\n")?;
    }
    fs::create_dir(server.copy.path.join("bin"))?;
    fs::copy("/bin/busybox", server.copy.path.join("bin/busybox"))?;
    let first = server.copy.push("Add the apps")?;
    for stack in &stacks {
        let args =
            ["stack", "follow", "--detach", "--ssh-key-stdin", stack, &format!("{}#:{stack}", server.url)];
        let output = with_input(cluster.spawn_with_input("m1", &args)?, fs::read(&key)?)?;
        ensure!(output.status.success(), "{output:?}");
    }
    let tasks_at = |commit: &str| -> Result<Vec<_>> {
        let tasks = |stack: &String| {
            await_run(&cluster, stack, commit, "succeeded")?;
            cluster.running(&format!("{stack}_web"))
        };
        stacks.iter().map(tasks).collect()
    };
    let before = tasks_at(&first)?;

    server.copy.write("app1/site/index", "second\n")?;
    let second = server.copy.push("Edit one site")?;
    let other = source(&cluster, "m1", "app25")?;
    ensure!(call_webhook(&cluster, other["Git"]["Webhook"].as_str().context("no webhook")?)? == 204);
    let after = tasks_at(&second)?;
    ensure!(before[0] != after[0] && before[1..] == after[1..], "{before:?}\n{after:?}");
    shoal(&cluster, &format!("stack rm {}", stacks.join(" ")))?;
    shoal(&cluster, "swarm update --dashboard none")?;
    drop(server);
    cluster.finish()
}
