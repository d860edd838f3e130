//! Builds in a cluster: roles, the isolation of stacks, entitlements, build constraints and the cache's disk usage.

use crate::images::registry::{ADDR, Registry};
use anyhow::{Result, ensure};
use serde_json::json;
use std::{fs, process::Command};
use tests::{
    cluster::{SOON, TestCluster, program},
    images,
};

/// The output of a command.
struct Ran {
    succeeded: bool,
    /// Both streams.
    output: String,
}

impl Ran {
    fn ok(self) -> Result<String> {
        ensure!(self.succeeded, "{}", self.output);
        Ok(self.output)
    }

    fn fails_with(self, reason: &str) -> Result<()> {
        ensure!(!self.succeeded && self.output.contains(reason), "expected `{reason}` in:\n{}", self.output);
        Ok(())
    }
}

/// Runs `shoal` as a user with a home directory of their own. `root` uses the socket of `m1`.
fn run(cluster: &TestCluster, user: &str, args: &str) -> Result<Ran> {
    let (node, home) = (cluster.node("m1"), cluster.dir().join(user));
    let mut command = Command::new(program()?);
    command.env("XDG_CONFIG_HOME", &home).env("DOCKER_CONFIG", &home).current_dir(cluster.dir());
    command.env_remove("SHOAL_HOST").env_remove("SHOAL_CONTEXT");
    if user == "root" {
        command.env("SHOAL_HOST", format!("unix://{}", node.socket().display()));
    } else if !args.starts_with("context") {
        command.env("SHOAL_CONTEXT", user);
    }
    command.args(args.split_whitespace());
    let ran = cluster.on(node.exec_in_netns(move || command.output()))??;
    let output = String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned();
    Ok(Ran { succeeded: ran.status.success(), output })
}

fn build(cluster: &TestCluster, user: &str, flags: &str, dockerfile: &str) -> Result<Ran> {
    let context = cluster.dir().join("context");
    fs::create_dir_all(&context)?;
    fs::write(context.join("Dockerfile"), dockerfile)?;
    fs::write(context.join("source"), "from the client\n")?;
    run(cluster, user, &format!("build --progress plain {flags} context"))
}

fn add_user(cluster: &TestCluster, name: &str, role: &str) -> Result<()> {
    let create = format!("user create -q --role {role} {name}");
    let token = cluster.shoal(&create.split(' ').collect::<Vec<_>>())?;
    let host = cluster.node("m1").addr();
    run(cluster, name, &format!("context create --host {host}:2377 --token {token} {name}"))?.ok().map(drop)
}

/// Stores the private registry's credentials for a user.
fn log_in(cluster: &TestCluster, user: &str) -> Result<()> {
    let home = cluster.dir().join(user);
    fs::create_dir_all(&home)?;
    // eve:hunter2
    let config = json!({ "auths": { ADDR: { "auth": "ZXZlOmh1bnRlcjI=" } } });
    Ok(fs::write(home.join("config.json"), config.to_string())?)
}

/// Loads busybox on `m1` under a name.
fn load(cluster: &TestCluster, name: &str) -> Result<std::path::PathBuf> {
    let path = cluster.dir().join("base.tar");
    images::busybox(&path, name, json!({ "Env": ["PATH=/bin"], "StopSignal": "SIGKILL" }))?;
    cluster.shoal(&["image", "load", "-i", &path.display().to_string()])?;
    Ok(path)
}

fn cache_records(cluster: &TestCluster, node: &str) -> Result<u32> {
    let usage = cluster.shoal_on(node, &["system", "df", "--format", "{{.Type}} {{.TotalCount}}"])?;
    Ok(usage.lines().find_map(|line| line.strip_prefix("Build Cache ")).unwrap_or_default().parse()?)
}

fn check_audit(cluster: &TestCluster, expected: &[&str]) -> Result<()> {
    let audit = cluster.shoal(&["swarm", "audit", "--format", "{{.User}} {{.Call}} {{.Objects}}"])?;
    for start in expected {
        ensure!(audit.lines().any(|line| line.starts_with(start)), "`{start}` is not in\n{audit}");
    }
    Ok(())
}

#[test]
fn users_build_within_their_role_and_their_stack() -> Result<()> {
    const STEP: &str = "RUN echo ran-$((6 * 7))";
    let cluster = TestCluster::start(1, 0)?;
    for (name, role) in [
        ("vera", "viewer"),
        ("otto", "operator"),
        ("ada", "admin"),
        ("stan", "operator --stack shop"),
        ("bea", "operator --stack blog"),
    ] {
        add_user(&cluster, name, role)?;
    }
    // Under the test registry's name, so that a pull of it stays on this host.
    let loaded = format!("{ADDR}/loaded:1");
    let archive = load(&cluster, &loaded)?;
    let private = Registry::start(&cluster)?.push(&cluster, &archive, "private:1")?;
    let registry = Registry::private(&cluster)?;
    let (from_loaded, from_private) =
        (format!("FROM {loaded}\n{STEP}\n"), format!("FROM {private}\n{STEP}\n"));

    build(&cluster, "vera", "", &from_loaded)?.fails_with("requires an operator")?;
    build(&cluster, "otto", "-t app:1", &from_loaded)?.ok()?;
    log_in(&cluster, "root")?;
    build(&cluster, "root", &format!("--push -t {ADDR}/pushed:1"), &from_private)?.ok()?;

    // The node has both images, but a user of a stack needs the registry's consent.
    let id = cluster.shoal(&["image", "inspect", "--format", "{{.Id}}", &loaded])?;
    build(&cluster, "stan", "", &from_private)?.fails_with("denied access")?;
    build(&cluster, "stan", "", &format!("FROM {id}"))?.fails_with("cannot use an image ID")?;
    log_in(&cluster, "stan")?;
    build(&cluster, "stan", "", &from_loaded)?.fails_with("not found in registry")?;
    build(&cluster, "stan", "", &format!("FROM {ADDR}/pushed:1\n"))?.ok()?;
    build(&cluster, "stan", "-t app:2", &from_private)?.fails_with("out of scope")?;
    let output = build(&cluster, "stan", "--push -t shoal.internal/shop/base:1", &from_private)?.ok()?;
    ensure!(output.contains("ran-42"), "the stack got the step from root's cache:\n{output}");
    ensure!(run(&cluster, "stan", "image ls --cluster -q")?.ok()? == "shoal.internal/shop/base:1\n");
    build(&cluster, "bea", "", &from_private)?.fails_with("denied access")?;
    let copy = "FROM scratch\nCOPY --from=shoal.internal/shop/base:1 /bin /bin\n";
    build(&cluster, "bea", "", copy)?.fails_with("out of scope")?;
    build(&cluster, "stan", "", copy)?.ok()?;

    run(&cluster, "bea", "builder prune -f --stack shop")?.fails_with("out of scope")?;
    ensure!(!run(&cluster, "bea", "builder du")?.ok()?.contains("ran-"));
    run(&cluster, "bea", "builder prune -f")?.ok()?;
    drop(registry);
    let output = build(&cluster, "stan", "", &from_private)?.ok()?;
    ensure!(!output.contains("ran-42"), "another stack's prune removed the step:\n{output}");
    build(&cluster, "stan", "--pull", &from_private)?.fails_with("cannot reach registry")?;

    let on_host = format!("FROM {loaded}\nRUN --network=host true\n");
    build(&cluster, "ada", "--allow network.host", &on_host)?.fails_with("not allowed in this cluster")?;
    cluster.shoal(&["swarm", "update", "--allow", "host-namespaces"])?;
    build(&cluster, "otto", "--network host", &from_loaded)?.fails_with("requires an admin")?;
    build(&cluster, "root", "--allow security.insecure", &on_host)?.fails_with("can add privileged")?;
    build(&cluster, "ada", "--allow network.host", &on_host)?.ok()?;

    check_audit(
        &cluster,
        &[
            "root Build build on m1",
            "otto Build build on m1, image docker.io/library/app:1",
            "stan Build build of stack shop on m1, image shoal.internal/shop/base:1",
            "ada Build build on m1, entitlement network.host",
            "bea PruneBuildCache build cache of stack blog on m1",
        ],
    )?;
    cluster.finish()
}

#[test]
fn a_constraint_moves_builds_to_a_worker() -> Result<()> {
    const APP: &str = "shoal.internal/shop/app:1";
    const DOCKERFILE: &str =
        "FROM shoal.internal/shop/base:1\nCOPY source /\nRUN echo ran-$((6 * 7)) >> /source\n";
    let cluster = TestCluster::start(1, 1)?;
    add_user(&cluster, "stan", "operator --stack shop")?;
    load(&cluster, "shoal.internal/shop/base:1")?;
    cluster.shoal(&["swarm", "update", "--build-constraint", "node.labels.build==yes"])?;
    let constraints = || cluster.shoal(&["info", "--format", "{{json .Swarm.Cluster.BuildConstraints}}"]);
    ensure!(constraints()?.trim() == r#"["node.labels.build==yes"]"#);
    build(&cluster, "stan", "", DOCKERFILE)?.fails_with("no node matches the build constraints")?;

    cluster.shoal(&["node", "update", "--label-add", "build=yes", "w1"])?;
    let digest = || cluster.shoal(&["image", "ls", "--cluster", "--format", "{{.Digest}}"]);
    build(&cluster, "stan", &format!("--push -t {APP}"), DOCKERFILE)?.ok()?;
    ensure!(cluster.shoal(&["run", "--rm", APP, "cat", "/source"])? == "from the client\nran-42\n");
    ensure!(cache_records(&cluster, "m1")? == 0 && cache_records(&cluster, "w1")? > 0);
    let first = digest()?;
    let output = build(&cluster, "stan", &format!("--push -t {APP}"), DOCKERFILE)?.ok()?;
    ensure!(digest()? == first && !output.contains("receiving the image"), "{output}");

    build(&cluster, "stan", "", &format!("{DOCKERFILE}RUN exit 3\n"))?.fails_with("exit code 3")?;
    build(&cluster, "stan", "", "FROM shoal.internal/blog/base:1\n")?.fails_with("out of scope")?;
    let context = cluster.dir().join("context").display().to_string();
    let error = cluster.refused_on("w1", &["build", "--push", "-t", APP, &context])?;
    ensure!(error.contains("this node is not a manager"), "{error}");
    check_audit(&cluster, &["stan Build build of stack shop on w1"])?;

    run(&cluster, "stan", "builder prune -f")?.ok()?;
    ensure!(cache_records(&cluster, "w1")? == 0);
    let directory = cluster.node("w1").data_dir().join("builder");
    ensure!(directory.exists());
    cluster.shoal_on("w1", &["swarm", "leave"])?;
    ensure!(!directory.exists(), "the cache outlived the membership");
    build(&cluster, "stan", "", DOCKERFILE)?.fails_with("build constraints")?;
    cluster.shoal(&["swarm", "update", "--build-constraint", "none"])?;
    ensure!(constraints()?.trim() == "[]");
    build(&cluster, "stan", "", DOCKERFILE)?.ok()?;
    cluster.finish()
}

#[test]
fn a_full_disk_empties_the_build_cache() -> Result<()> {
    let always_full =
        ["--image-gc-high-threshold=1", "--image-gc-low-threshold=1", "--disk-pressure-threshold=100"];
    let cluster = TestCluster::start_as(&program()?, 1, 0, &always_full)?;
    load(&cluster, "base:1")?;
    build(&cluster, "root", "-t app:1", "FROM base:1\nRUN echo built > /file\n")?.ok()?;
    cluster.wait_until("the cache is empty", SOON, || Ok(cache_records(&cluster, "m1")? == 0))?;
    ensure!(cluster.shoal(&["run", "--rm", "app:1", "cat", "/file"])? == "built\n");
    cluster.finish()
}
