//! Docker's own client gets the same answers from us as from the engine it was made for.
//!
//! `tests/docker/commands.txt` has the commands, `tests/docker/recorded/VERSION.txt` what a real engine answered to that version of the
//! client. To record anew, start an engine that is in no cluster and has no objects, and name its socket, host name and address:
//!
//!     DOCKER_RECORD=/run/docker.sock,n1,10.0.0.1 cargo test -p tests --test e2e docker_recorded::

use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::{env, fs, path::Path};
use tests::{
    cluster::TestCluster,
    docker_clients::{docker, docker_clients},
    images,
    transcript::{self, Player, Step, parse, write},
};

const COMMANDS: &str = include_str!("../../docker/commands.txt");
const STACK: &str = include_str!("../../docker/stacks/small.yml");

#[test]
fn dockers_client_gets_the_answers_it_gets_from_a_real_engine() -> Result<()> {
    let engine = env::var("DOCKER_RECORD").ok();
    let mut has_compared = false;
    for client in docker_clients()? {
        let version = version(&client)?;
        let recording = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("docker/recorded/{version}.txt"));
        if let Some([socket, host, addr]) =
            engine.as_deref().map(|engine| engine.split(',').collect::<Vec<_>>()).as_deref()
        {
            // It may be in a cluster from before.
            let _ = docker(&client, Path::new(socket), &["swarm", "leave", "--force"]);
            let dir = tempfile::tempdir()?;
            let busybox = dir.path().join("busybox.tar");
            images::busybox(
                &busybox,
                "test:1",
                json!({ "Cmd": ["sleep", "1000000"], "StopSignal": "SIGKILL" }),
            )?;
            docker(&client, Path::new(socket), &["load", "-i", &busybox.display().to_string()])?;
            let player = player(&client, Path::new(socket), dir.path(), (host, addr))?;
            fs::write(&recording, write(&play(&player)?))?;
            continue;
        }
        if !recording.is_file() {
            test_skip::unsupported_host(&format!("there is no recording for the Docker client {version}"));
            continue;
        }
        compare(&client, &recording)?;
        has_compared = true;
    }
    if !has_compared && engine.is_none() {
        test_skip::missing_tool("a Docker client of a recorded version");
    }
    Ok(())
}

fn compare(client: &Path, recording: &Path) -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    cluster.shoal(&["swarm", "leave", "--force"])?;
    let node = cluster.node("m1");
    let player =
        player(client, &node.docker_socket(), &cluster.dir(), (node.name(), &node.addr().to_string()))?;
    let recorded = parse(&fs::read_to_string(recording)?);
    let problems = transcript::compare(&parse(COMMANDS), &recorded, &play(&player)?)?;
    ensure!(
        problems.is_empty(),
        "compared with {} (- Docker, + Shoal):\n{}",
        recording.display(),
        problems.join("\n")
    );
    // The last command left the cluster; one is needed to look for what was left behind.
    cluster.init("m1")?;
    cluster.finish()
}

fn player(client: &Path, socket: &Path, dir: &Path, own: (&str, &str)) -> Result<Player> {
    fs::write(dir.join("stack.yml"), STACK)?;
    Player::new(client, socket, dir, own)
}

fn play(player: &Player) -> Result<Vec<Step>> {
    let steps = parse(COMMANDS).into_iter();
    steps.map(|step| Ok(Step { answer: player.run(&step.command)?, ..step })).collect()
}

/// The client's version without its last number: `20.10`.
fn version(client: &Path) -> Result<String> {
    let output = std::process::Command::new(client).args(["--version"]).output()?;
    let said = String::from_utf8(output.stdout)?;
    let version = said.split_whitespace().nth(2).context("docker does not say its version")?;
    Ok(version.split('.').take(2).collect::<Vec<_>>().join("."))
}
