//! Answers to thousands of calls that schemathesis makes up are as docker's own description of its API says.
//!
//! `DOCKER_SCHEMATHESIS` names the folder that schemathesis is installed in, `DOCKER_API_DESCRIPTION` the description.

use anyhow::{Context, Result, ensure};
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};
use tests::cluster::TestCluster;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, UnixStream},
};

/// Default for `DOCKER_SCHEMA_EXAMPLES`, the number of generated requests per endpoint. `deploy/check long` sets 8.
const EXAMPLES: &str = "2";

/// Returns the path in a variable if it exists, or reports a missing tool.
fn named(variable: &str) -> Option<PathBuf> {
    let found = env::var_os(variable).map(PathBuf::from).filter(|path| path.exists());
    if found.is_none() {
        test_skip::missing_tool(&format!("the path in {variable}"));
    }
    found
}

/// Leads a port to a socket, since schemathesis knows ports only.
async fn forward(listener: TcpListener, socket: PathBuf) {
    while let Ok((mut client, _)) = listener.accept().await {
        let socket = socket.clone();
        tokio::spawn(async move {
            if let Ok(mut server) = UnixStream::connect(socket).await {
                // Either side may break off.
                let _ = copy_bidirectional(&mut client, &mut server).await;
            }
        });
    }
}

#[test]
fn answers_are_as_dockers_description_says() -> Result<()> {
    let Some(library) = named("DOCKER_SCHEMATHESIS") else { return Ok(()) };
    let Some(description) = named("DOCKER_API_DESCRIPTION") else { return Ok(()) };
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let content = cluster.dir().join("content");
    fs::write(&content, "content")?;
    let content = content.display().to_string();
    cluster.shoal(&["secret", "create", "key", &content])?;
    cluster.shoal(&["config", "create", "site", &content])?;
    cluster.shoal(&["network", "create", "--attachable", "front"])?;
    cluster.shoal(&["volume", "create", "data"])?;
    let uses =
        ["--secret", "key", "--config", "site", "--network", "front", "--mount", "source=data,target=/data"];
    cluster.shoal(
        &[&["service", "create", "-q", "--name", "web", "--publish", "80:80"], &uses[..], &["test:1"]]
            .concat(),
    )?;

    let listener = cluster.call(async { Ok(TcpListener::bind("127.0.0.1:0").await?) })?;
    let origin = format!("http://{}", listener.local_addr()?);
    let settings = Path::new(env!("CARGO_MANIFEST_DIR")).join("docker/schema");
    let examples = env::var("DOCKER_SCHEMA_EXAMPLES").unwrap_or_else(|_| EXAMPLES.to_owned());
    let run = |which: &str| {
        let mut schemathesis = Command::new("python3");
        schemathesis
            .args(["-m", "schemathesis.cli", "--config-file"])
            .arg(settings.join("schemathesis.toml"));
        schemathesis.arg("run").arg(&description).args(["--no-color", "--seed", "1", "--phases", "fuzzing"]);
        schemathesis.args(["--max-examples", &examples, "--origin", &origin, which, "DELETE"]);
        schemathesis.env("PYTHONPATH", &library).env("SCHEMATHESIS_HOOKS", settings.join("hooks.py"));
        let output = schemathesis.current_dir(cluster.dir()).output().context("python3 can't be run")?;
        let told = String::from_utf8_lossy(&output.stdout);
        ensure!(output.status.success(), "{told}{}", String::from_utf8_lossy(&output.stderr));
        println!("{told}");
        Ok(())
    };
    let socket = cluster.node("m1").docker_socket();
    let forwarding = cluster.call(async { Ok(tokio::spawn(forward(listener, socket))) })?;
    // Nothing is taken away before all else was asked.
    run("--exclude-method")?;
    run("--include-method")?;
    forwarding.abort();
    cluster.shoal(&["service", "create", "-q", "--name", "after", "test:1"])?;
    ensure!(cluster.running("after")?.len() == 1, "the cluster still works");
    cluster.finish()
}
