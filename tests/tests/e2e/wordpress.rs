//! Runs `deploy/wordpress/scenario` with Compose on Debian's dockerd and as a stack, and compares the results.

use crate::access::user_token;
use anyhow::{Result, ensure};
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};
use tests::{
    cluster::{TestCluster, inside, program},
    docker_daemon::done,
    images,
};

const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/wordpress/scenario");
const WITH_DOCKERD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docker/differential/with_dockerd.py");

#[test]
fn compose_and_a_stack_end_with_the_same_rows_and_files() -> Result<()> {
    let Some(dockerd) = env::var_os("DOCKERD_ROOT").map(PathBuf::from) else {
        test_skip::missing_tool("dockerd in DOCKERD_ROOT");
        return Ok(());
    };
    let clients = env::var_os("DOCKER_BUILD_CLIENTS").map(|directory| PathBuf::from(directory).join("bin"));
    let Some(clients) = clients.filter(|bin| bin.join("docker-compose").exists()) else {
        test_skip::missing_tool("Compose in DOCKER_BUILD_CLIENTS (from micromamba)");
        return Ok(());
    };
    let archives = [
        ("example:1", images::example("1")?),
        ("example-wordpress-fpm:1", images::wordpress("fpm")?),
        ("example-wordpress-db:1", images::wordpress("db")?),
    ];
    let compose = run_with_compose(&dockerd, &clients, &archives)?;
    ensure!(compose.contains("uploads/installed.txt"), "the result lacks the first upload: {compose}");

    let cluster = TestCluster::start(1, 2)?;
    let stack = run_as_stack(&cluster, &archives)?;
    ensure!(
        stack == compose,
        "only with Compose: {:#?}\nonly in the stack: {:#?}",
        extra_lines(&compose, &stack),
        extra_lines(&stack, &compose)
    );
    cluster.finish()
}

#[test]
fn a_stack_is_rejected_while_a_container_of_dockerd_writes_to_its_directory() -> Result<()> {
    let Some(dockerd) = env::var_os("DOCKERD_ROOT").map(PathBuf::from) else {
        test_skip::missing_tool("dockerd in DOCKERD_ROOT");
        return Ok(());
    };
    let archive = format!("oci-archive:{}", images::example("1")?.display());
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let project = cluster.shared_dir("notes")?;
    images::skopeo_copy(&archive, &format!("docker-archive:{}/image.tar:example:1", project.display()))?;
    let service = "image: 'test:1', pull_policy: never, command: [sleep, '1000'], stop_signal: SIGKILL";
    let compose = format!("services:\n  db: {{{service}, volumes: ['{}/data:/data']}}\n", project.display());
    fs::write(project.join("compose.yaml"), compose)?;
    let script = r#"
        "$1" load -q -i image.tar
        "$1" run -d --name old-db --network none -v "$3/data:/data" example:1
        "$2" stack deploy -q notes 2>&1 || echo rejected
        "$1" kill old-db
        "$2" stack deploy -q notes
    "#;
    let mut command = Command::new("python3");
    command.args(["-B", WITH_DOCKERD]).arg(&dockerd).args(["sh", "-ec", script, "sh"]);
    command.arg(dockerd.join("usr/bin/docker")).arg(program()?.canonicalize()?).arg(&project);
    command.env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display()));
    let output = done(command.env_remove("SHOAL_CONTEXT").current_dir(&project))?;
    ensure!(output.contains("container old-db of dockerd") && output.contains("\nrejected\n"), "{output}");
    cluster.shoal(&["stack", "rm", "notes"])?;
    cluster.finish()
}

fn run_with_compose(dockerd: &Path, clients: &Path, archives: &[(&str, PathBuf)]) -> Result<String> {
    let directory = tempfile::tempdir()?;
    // Debian 12's dockerd cannot load an OCI layout.
    for (index, (name, archive)) in archives.iter().enumerate() {
        let converted = format!("docker-archive:{}/{index}.tar:{name}", directory.path().display());
        images::skopeo_copy(&format!("oci-archive:{}", archive.display()), &converted)?;
    }
    let script = r#"
        for archive in *.tar; do "$2/docker" load -q -i "$archive" >&2; done
        mkdir blog; cd blog
        exec "$1" compose 127.0.0.1 "$2/docker-compose"
    "#;
    let mut command = Command::new("python3");
    command.args(["-B", WITH_DOCKERD]).arg(dockerd).args(["sh", "-ec", script, "sh", SCENARIO]).arg(clients);
    done(command.current_dir(directory.path()).stderr(Stdio::inherit()))
}

/// Deploys through a context, from a directory that no node has.
fn run_as_stack(cluster: &TestCluster, archives: &[(&str, PathBuf)]) -> Result<String> {
    for (_, archive) in archives {
        cluster.shoal(&["image", "load", "-q", "-i", &archive.display().to_string()])?;
    }
    let project = cluster.dir().join("blog");
    fs::create_dir(&project)?;
    let script = r#"
        "$2" context create --host "$3:2377" --token "$4" prod >&2
        exec "$1" stack "$3" "$2" --context prod
    "#;
    let mut command = cluster.client("sh", &project);
    command.args(["-ec", script, "sh", SCENARIO]).arg(program()?);
    command.arg(cluster.node("m1").addr().to_string()).arg(user_token(cluster, "ada", "admin", &[])?);
    command.env("XDG_CONFIG_HOME", cluster.dir().join("home"));
    command.env_remove("SHOAL_HOST").env_remove("SHOAL_CONTEXT").stderr(Stdio::inherit());
    let output = inside(&cluster.outside(), || command.output())??;
    ensure!(output.status.success(), "the scenario failed as a stack: see its output\n{}", cluster.logs());
    Ok(String::from_utf8(output.stdout)?)
}

fn extra_lines<'a>(text: &'a str, other: &str) -> Vec<&'a str> {
    text.lines().filter(|line| !other.lines().any(|found| found == *line)).collect()
}
