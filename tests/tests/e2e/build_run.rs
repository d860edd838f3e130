//! The containers of `RUN`, and `ADD` of URLs and Git repositories.

use anyhow::{Context, Result, ensure};
use std::{
    fs,
    net::TcpStream,
    path::Path,
    process::{Child, Command},
};
use tests::cluster::{SOON, TestCluster};

/// Makes the node's namespace reachable as `server`.
const ADD_HOST: &str = "--add-host=server:host-gateway";

/// A server in the node's namespace, which is killed on drop.
struct Server(Child);

impl Server {
    fn start(cluster: &TestCluster, port: u16, command: &str) -> Result<Self> {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec {command}")]).current_dir(cluster.dir());
        let server = Self(cluster.on(cluster.node("m1").exec_in_netns(move || shell.spawn()))??);
        let connect = move || TcpStream::connect(("127.0.0.1", port)).is_ok();
        cluster.wait_until("the server listens", SOON, || {
            cluster.on(cluster.node("m1").exec_in_netns(connect))
        })?;
        Ok(server)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Writes a context with these instructions after `FROM`, and returns its path.
fn context(cluster: &TestCluster, instructions: &str) -> Result<String> {
    let context = cluster.dir().join("context");
    fs::create_dir_all(&context)?;
    fs::write(context.join("Dockerfile"), format!("FROM test:1\n{instructions}\n"))?;
    Ok(context.display().to_string())
}

/// Returns whether the build succeeded, and its progress output.
fn build(cluster: &TestCluster, instructions: &str, options: &[&str]) -> Result<(bool, String)> {
    let context = context(cluster, instructions)?;
    let output =
        cluster.run("m1", &[&["build", "--progress=plain", "-t", "built:1", &context], options].concat())?;
    Ok((output.status.success(), String::from_utf8(output.stderr)?))
}

fn count(directory: &Path) -> usize {
    fs::read_dir(directory).map_or(0, Iterator::count)
}

fn has_process(pattern: &str) -> Result<bool> {
    let matches = |entry: fs::DirEntry| {
        fs::read(entry.path().join("cmdline")).is_ok_and(|line| line.starts_with(pattern.as_bytes()))
    };
    Ok(fs::read_dir("/proc")?.flatten().any(matches))
}

#[test]
fn run_is_confined_keeps_no_secret_and_leaves_nothing() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let node = cluster.node("m1");
    let secret = cluster.dir().join("secret");
    fs::write(&secret, "opensesame")?;
    let instructions = r#"RUN grep -q 'Seccomp:.2' /proc/self/status && grep -q 'CapEff:.00000000a80425fb' /proc/self/status
RUN grep -qx 1000 /proc/self/oom_score_adj && cd /sys/fs/cgroup && cat pids.max pids/pids.max | grep -qx 8192
RUN cd /sys/fs/cgroup && cat cpu.weight cpu/cpu.shares | grep -qxE '12|128'
RUN cd /sys/fs/cgroup && cat memory.max memory/memory.limit_in_bytes | grep -qx 268435456
RUN ip address | grep -q eth0 && grep -q nameserver /etc/resolv.conf
RUN --network=none ! ip address | grep -q eth0
RUN --mount=type=secret,id=word --mount=type=secret,id=word,env=WORD echo "$WORD:$(cat /run/secrets/word)"
"#;
    let option = format!("--secret=id=word,src={}", secret.display());
    let (is_built, progress) = build(&cluster, instructions, &[&option, "--memory=256m"])?;
    ensure!(is_built && progress.contains("opensesame:opensesame"), "{progress}");
    let grep = Command::new("grep")
        .args(["-rlD", "skip", "opensesame"])
        .arg(node.data_dir())
        .arg(node.log())
        .output()?;
    ensure!(grep.stdout.is_empty(), "the secret is in {}", String::from_utf8_lossy(&grep.stdout));

    let (is_built, progress) = build(&cluster, "RUN echo $((6 * 7))nd; exit 3", &[])?;
    ensure!(!is_built && progress.contains("42nd") && progress.contains("exit code"), "{progress}");

    let seconds = 1_000_000 + std::process::id();
    let context = context(&cluster, &format!(r#"RUN ["sleep", "{seconds}"]"#))?;
    let is_running = || has_process(&format!("sleep\0{seconds}\0"));
    let directories = [node.data_dir().join("containers"), node.socket().with_file_name("builds")];
    for kills_daemon in [false, true] {
        let mut client = cluster.spawn("m1", &["build", &context])?;
        cluster.wait_until("the command runs", SOON, is_running)?;
        ensure!(cluster.shoal(&["ps", "-aq"])?.is_empty(), "the container is listed");
        if kills_daemon {
            cluster.on(node.kill())?;
        } else {
            ensure!(
                Command::new("sh").args(["-c", &format!("kill -INT {}", client.id())]).status()?.success()
            );
        }
        ensure!(!client.wait()?.success());
        cluster.wait_until("the command is killed", SOON, || Ok(!is_running()?))?;
        cluster.on(node.start())?;
        cluster
            .wait_until("its files are removed", SOON, || Ok(directories.iter().all(|it| count(it) == 0)))?;
    }
    cluster.finish()
}

#[test]
fn add_fetches_urls_and_git_repositories() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let script =
        "mkdir -p www && cd www && echo downloaded >file.txt && busybox touch -d @1000000000 file.txt
        commit() { git add -A && git -c user.name=a -c user.email=a@example.test commit -qm a; }
        git init -q lib.git && cd lib.git && echo library >name && commit && cd ..
        git init -q --object-format=sha256 new.git && cd new.git && echo new >name && commit && cd ..
        git init -q app.git && cd app.git && mkdir docs && echo first >docs/page
        git -c protocol.file.allow=always submodule -q add ../lib.git lib && commit && git tag v1
        echo second >docs/page && commit && git rev-parse v1";
    let created = Command::new("sh").args(["-ec", script]).current_dir(cluster.dir()).output()?;
    ensure!(created.status.success(), "{}", String::from_utf8_lossy(&created.stderr));
    let commit = String::from_utf8(created.stdout)?;
    let pinned = format!("ADD git://server/app.git#{} /e", commit.trim());
    let commit = commit.get(..12).context("no commit")?;
    let http = Server::start(&cluster, 8000, "busybox httpd -f -p 8000 -h www")?;
    let git = Server::start(
        &cluster,
        9418,
        r#""$(git --exec-path)/git-daemon" --export-all --base-path="$PWD/www""#,
    )?;

    let instructions = format!(
        "ADD http://server:8000/file.txt /a/
ADD git://server/app.git /b
ADD --checksum={commit} git://server/app.git#v1:docs /c
ADD --keep-git-dir=true git://server/app.git#v1 /d
{pinned}
ADD git://server/new.git /f
RUN grep -q new /f/name"
    );
    let (is_built, progress) = build(&cluster, &instructions, &[ADD_HOST])?;
    ensure!(is_built, "{progress}");
    let script = "busybox stat -c '%a %u %Y' /a/file.txt; cat /a/file.txt /b/docs/page /b/lib/name /c/page; ls -A /b /d/.git/refs/tags";
    let files = cluster.shoal(&["run", "--rm", "built:1", "sh", "-c", script])?;
    let expected = "600 0 1000000000\ndownloaded\nsecond\nlibrary\nfirst\n/b:\n.gitmodules\ndocs\nlib\n\n/d/.git/refs/tags:\nv1\n";
    ensure!(files == expected, "{files}");

    let wrong_digest = format!("ADD --checksum=sha256:{} http://server:8000/file.txt /", "0".repeat(64));
    for (instruction, option, reason) in [
        (
            "ADD http://me:pw@server:8000/missing /",
            ADD_HOST,
            "http://xxxxx@server:8000/missing: the server responded with 404",
        ),
        (wrong_digest.as_str(), ADD_HOST, "checksum mismatch"),
        ("ADD git://server/app.git#missing /", ADD_HOST, "couldn't find remote ref missing"),
        // The node's own loopback is out of reach.
        ("ADD http://127.0.0.1:8000/file.txt /", "--network=default", "Connection refused"),
    ] {
        let (is_built, progress) = build(&cluster, instruction, &[option])?;
        ensure!(!is_built && progress.contains(reason), "{instruction}: {progress}");
    }
    drop((http, git));
    let (is_built, progress) = build(&cluster, &pinned, &[ADD_HOST])?;
    ensure!(is_built, "a cached commit needs no server: {progress}");
    cluster.finish()
}
