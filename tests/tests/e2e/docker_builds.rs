//! Docker's clients build images: the docker client without and with buildx, Compose and docker-py.
//!
//! `deploy/check` installs the client, buildx and Compose in the directory that `DOCKER_BUILD_CLIENTS` names.

use anyhow::{Context, Result, ensure};
use std::{
    env, fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};
use tests::{cluster::TestCluster, docker_clients::library};

const DOCKERFILE: &str = r#"FROM test:1 AS app
ARG GREETING=hello
COPY . /app
RUN ["sh", "-c", "echo $GREETING from $(cat /app/name) >/greeting; test ! -e /app/ignored"]

FROM test:1 AS secret
COPY --from=extra file /file
RUN --mount=type=secret,id=token ["sh", "-c", "wc -c </run/secrets/token >/length"]

FROM test:1 AS broken
RUN ["sh", "-c", "echo out of $((6 * 7)) widgets; exit 3"]

FROM app
"#;

const BAKE_FILE: &str = r#"{
  "group": {"default": {"targets": ["one", "two"]}},
  "target": {
    "one": {"tags": ["baked:one"], "args": {"GREETING": "one"}},
    "two": {"tags": ["baked:two"], "args": {"GREETING": "two"}},
    "linked": {"tags": ["baked:linked"], "contexts": {"base": "target:one"}, "dockerfile-inline": "FROM base"}
  }
}"#;

const COMPOSE_FILE: &str =
    "services: {web: {image: 'composed:${TAG}', build: {context: ., args: {GREETING: '${TAG}'}}}}";

const DOCKER_PY: &str = "import docker
client = docker.from_env()
image, _ = client.images.build(path='.', tag='python:built', gzip=True, buildargs={'GREETING': 'py'}, labels={'by': 'py'})
assert image.labels['by'] == 'py', image.labels
";

/// Runs a plugin. conda-forge's buildx reports no version, and Compose rejects it for that.
const PLUGIN: &str = r#"#!/bin/sh
[ "$1" = docker-cli-plugin-metadata ] || exec 'PROGRAM' "$@"
'PROGRAM' "$@" | sed 's/v0.0.0+unknown/v0.34.1/'
"#;

/// A project directory, and the clients that build it.
struct Project {
    clients: PathBuf,
    socket: PathBuf,
    directory: tempfile::TempDir,
}

/// Returns the directory of the Docker client, buildx and Compose, if they were fetched.
pub(crate) fn build_clients() -> Option<PathBuf> {
    let bin = env::var_os("DOCKER_BUILD_CLIENTS").map(|directory| PathBuf::from(directory).join("bin"));
    let bin = bin.filter(|bin| bin.join("docker-buildx").exists());
    if bin.is_none() {
        test_skip::missing_tool("buildx in DOCKER_BUILD_CLIENTS (from micromamba)");
    }
    bin
}

/// Adds plugins from the directory `clients` to a client's configuration directory.
pub(crate) fn install_plugins(config: &Path, clients: &Path, plugins: &[&str]) -> Result<()> {
    fs::create_dir_all(config.join("cli-plugins"))?;
    for plugin in plugins {
        let wrapper = config.join("cli-plugins").join(plugin);
        fs::write(&wrapper, PLUGIN.replace("PROGRAM", &clients.join(plugin).to_string_lossy()))?;
        fs::set_permissions(wrapper, fs::Permissions::from_mode(0o755))?;
    }
    Ok(())
}

impl Project {
    fn new(cluster: &TestCluster, clients: &Path, plugins: &[&str]) -> Result<Self> {
        cluster.load_busybox()?;
        let (socket, directory) = (cluster.node("m1").docker_socket(), tempfile::tempdir()?);
        let project = Project { clients: clients.to_owned(), socket, directory };
        for (path, content) in [
            ("app/Dockerfile", DOCKERFILE),
            ("app/docker-bake.json", BAKE_FILE),
            ("app/compose.yaml", COMPOSE_FILE),
            ("app/.dockerignore", "ignored"),
            ("app/ignored", ""),
            ("app/name", "shoal"),
            ("extra/file", "extra\n"),
            ("token", "12345"),
        ] {
            let path = project.path(path);
            fs::create_dir_all(path.parent().context("no parent")?)?;
            fs::write(path, content)?;
        }
        install_plugins(&project.path("config"), clients, plugins)?;
        Ok(project)
    }

    fn path(&self, path: &str) -> PathBuf {
        self.directory.path().join(path)
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.path("app")).env_clear();
        command.env("PATH", format!("{}:{}", self.clients.display(), env::var("PATH").unwrap_or_default()));
        command.env("DOCKER_HOST", format!("unix://{}", self.socket.display()));
        command.env("HOME", self.path("")).env("DOCKER_CONFIG", self.path("config"));
        command
    }

    /// Runs a shell command, checks its outcome, and returns its stdout and stderr.
    fn expect(&self, succeeds: bool, script: &str) -> Result<String> {
        let output = self.command("sh").args(["-c", script]).output()?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        ensure!(output.status.success() == succeeds, "{script}: {}\n{text}", output.status);
        Ok(text)
    }

    fn run(&self, script: &str) -> Result<String> {
        self.expect(true, script)
    }

    fn check_file(&self, image: &str, path: &str, expected: &str) -> Result<()> {
        let content = self.run(&format!("docker run --rm --entrypoint cat {image} {path}"))?;
        ensure!(content == expected, "{path} in {image}: {content:?}");
        Ok(())
    }

    fn check_failure(&self, build: &str) -> Result<()> {
        let output = self.expect(false, &format!("{build} --target broken ."))?;
        ensure!(output.contains("out of 42 widgets") && output.contains("Dockerfile:11"), "{output}");
        Ok(())
    }
}

#[test]
fn clients_without_buildx_build() -> Result<()> {
    let Some(clients) = build_clients() else { return Ok(()) };
    let cluster = TestCluster::shared(1, 0)?;
    let project = Project::new(&cluster, &clients, &["docker-compose"])?;

    let output =
        project.run("DOCKER_BUILDKIT=0 docker build -t classic:1 --iidfile ../id --cpu-shares 2 .")?;
    ensure!(
        output.contains("Successfully tagged classic:1") && output.contains("cpushares is ignored"),
        "{output}"
    );
    project.check_file("classic:1", "/greeting", "hello from shoal\n")?;
    let id = fs::read_to_string(project.path("id"))?;
    let again = project.run("DOCKER_BUILDKIT=0 docker build -q --compress . 2>/dev/null")?;
    ensure!(again.trim() == id, "{again} is not {id}");
    project.check_failure("DOCKER_BUILDKIT=0 docker build")?;

    project.run("DOCKER_BUILDKIT=0 TAG=classic docker compose build")?;
    project.check_file("composed:classic", "/greeting", "classic from shoal\n")?;

    if let Some(library) = library("python") {
        let output =
            project.command("python3").args(["-c", DOCKER_PY]).env("PYTHONPATH", library).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        project.check_file("python:built", "/greeting", "py from shoal\n")?;
    }

    let pruned = cluster.ask_docker("m1", "POST /build/prune", "")?;
    ensure!(pruned.contains(r#""CachesDeleted":[""#), "{pruned}");
    cluster.finish()
}

#[test]
fn clients_with_buildx_build() -> Result<()> {
    let Some(clients) = build_clients() else { return Ok(()) };
    let cluster = TestCluster::shared(1, 0)?;
    let project = Project::new(&cluster, &clients, &["docker-buildx", "docker-compose"])?;

    let inputs = "--secret id=token,src=../token --build-context extra=../extra";
    project.run(&format!(
        "docker build -t buildx:1 --target secret --label by=buildx --iidfile ../id {inputs} ."
    ))?;
    project.check_file("buildx:1", "/length /file", "5\nextra\n")?;
    let inspected = project.run("docker image inspect -f '{{.Id}} {{.Config.Labels.by}}' buildx:1")?;
    ensure!(inspected == format!("{} buildx\n", fs::read_to_string(project.path("id"))?), "{inspected}");
    project.check_failure("docker build")?;
    let files = "printf 'FROM scratch\\nCOPY name /a/b\\nCOPY name /a.txt\\n'";
    for output in ["../out", "type=tar,dest=../out.tar"] {
        project.run(&format!("{files} | docker build --output {output} -f - ."))?;
    }
    let exported = project.run("cat ../out/a/b ../out/a.txt && tar -xOf ../out.tar a/b")?;
    ensure!(exported == "shoal".repeat(3), "{exported}");
    let special = "printf 'FROM test:1\\nRUN mkdir /o && cd /o && echo x >a && busybox ln a b && busybox mkfifo p\\n\
                   FROM scratch\\nCOPY --from=0 /o /\\n'";
    project.run(&format!("{special} | docker build --output ../special -"))?;
    project.run("cd ../special && test -s b && test a -ef b && test -p p")?;
    let checked = project.expect(false, "printf 'FROM test:1\\nCPOY a b\\n' | docker build --check -")?;
    ensure!(checked.contains("Dockerfile:2:1"), "{checked}");

    let hosts = "printf 'FROM test:1\\nRUN grep host.docker /etc/hosts >/hosts\\n'";
    project
        .run(&format!("{hosts} | docker build -t hosts:1 --add-host host.docker.internal:host-gateway -"))?;
    let entry = cluster.shoal(&["run", "--rm", "hosts:1", "cat", "/hosts"])?;
    ensure!(entry.ends_with("host.docker.internal\n") && !entry.starts_with("240."), "{entry}");

    // Root without these capabilities cannot read another user's directory.
    project.run("mkdir -m 700 data && touch data/file && chown 999 data")?;
    let unprivileged = "setpriv --bounding-set=-dac_override,-dac_read_search docker build";
    project.run(&format!("printf 'FROM test:1\\nCOPY name /\\n' | {unprivileged} -f - ."))?;
    let denied = project.expect(false, &format!("{unprivileged} ."))?;
    ensure!(denied.contains("permission denied on the client"), "{denied}");
    project.run("rm -r data")?;

    project.run("docker buildx bake default linked")?;
    for (tag, greeting) in [("one", "one"), ("two", "two"), ("linked", "one")] {
        project.check_file(&format!("baked:{tag}"), "/greeting", &format!("{greeting} from shoal\n"))?;
    }
    project.run("tar -cz --exclude=ignored . | docker build -t piped:1 -")?;
    project.check_file("piped:1", "/greeting", "hello from shoal\n")?;

    fs::write(project.path("app/name"), "other")?;
    project.run("TAG=baked docker compose build")?;
    project.check_file("composed:baked", "/greeting", "baked from other\n")?;

    let usage = project.run("docker buildx du --verbose")?;
    ensure!(usage.contains("regular"), "{usage}");
    project.run("docker buildx prune --force")?;
    ensure!(!project.run("docker buildx du --verbose")?.contains("regular"));
    cluster.finish()
}
