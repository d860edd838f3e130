//! People who work with a cluster from their own machines.

use super::user_token;
use crate::routes::authority::{Authority, DAY};
use anyhow::{Context, Result, ensure};
use std::{
    io::{self, BufRead, BufReader, Read},
    path::PathBuf,
    process::{Child, Command, Output, Stdio},
};
use tests::cluster::{SOON, TestCluster, program};

/// Runs `shoal` on a machine that is no manager, with contexts of its own.
pub fn shoal(cluster: &TestCluster, args: &str) -> Result<Output> {
    let args: Vec<&str> = args.split_whitespace().collect();
    run(cluster, &args, |command| command.output())
}

fn run<T: Send + 'static>(
    cluster: &TestCluster,
    args: &[&str],
    run: impl FnOnce(&mut Command) -> io::Result<T> + Send + 'static,
) -> Result<T> {
    let (program, home): (_, PathBuf) = (program()?, cluster.dir().join("home"));
    let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
    Ok(cluster.on(cluster.node("w1").exec_in_netns(move || {
        let mut command = Command::new(program);
        command.args(args).env("XDG_CONFIG_HOME", home).env_remove("SHOAL_HOST").env_remove("SHOAL_CONTEXT");
        run(&mut command)
    }))??)
}

/// Runs something that goes on for ever, and has said its first line.
fn follow(cluster: &TestCluster, args: &[&str]) -> Result<Child> {
    let mut child = run(cluster, args, |command| {
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
    })?;
    let mut line = String::new();
    BufReader::new(child.stdout.as_mut().context("it has an output")?).read_line(&mut line)?;
    ensure!(!line.is_empty(), "shoal {args:?} says nothing");
    Ok(child)
}

pub fn done(cluster: &TestCluster, args: &str) -> Result<String> {
    let output = shoal(cluster, args)?;
    ensure!(output.status.success(), "shoal {args}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

pub fn refused(cluster: &TestCluster, args: &str, why: &str) -> Result<()> {
    let output = shoal(cluster, args)?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(!output.status.success() && said.contains(why), "shoal {args}: {said}{}", output.status);
    Ok(())
}

#[test]
fn people_do_from_elsewhere_what_they_may_and_it_is_written_down() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let create = ["service", "create", "-q", "--name"];
    cluster.shoal(&[&create[..], &["other", "test:1"]].concat())?;
    let manager = format!("{}:2377", cluster.node("m1").addr());
    let tokens = [
        ("otto", user_token(&cluster, "otto", "operator", &[])?),
        ("stan", user_token(&cluster, "stan", "operator", &["shop"])?),
    ];
    for (name, token) in &tokens {
        // The first address is nobody's, and is passed over once there is a certificate.
        done(
            &cluster,
            &format!("context create --host {manager} --host 10.255.255.1:2377 --token {token} {name}"),
        )?;
    }
    refused(
        &cluster,
        &format!("context create --host {manager} --token {} bad", &tokens[0].1[..90]),
        "token",
    )?;
    done(&cluster, "context use stan")?;
    ensure!(done(&cluster, "context show")? == "stan\n");

    // One has the whole cluster, without its nodes' files; the other one a stack.
    done(&cluster, "--context otto service scale other=2")?;
    let mount = "--mount type=bind,source=/etc,target=/data";
    refused(&cluster, &format!("-c otto service create {mount} test:1"), "grants host access")?;
    refused(&cluster, "-c otto user ls", "otto is an operator, and this requires an admin")?;
    let eligible = "node update --label-add shoal.manager=eligible w1";
    refused(&cluster, &format!("-c otto {eligible}"), "only an admin may change node w1")?;
    refused(&cluster, "service rm other", "out of scope")?;
    let own = "--label com.docker.stack.namespace=shop";
    done(&cluster, &format!("service create -q {own} --name shop_web test:1"))?;
    let listed = done(&cluster, "service ls --format {{.Name}}")?;
    ensure!(listed == "shop_web\n", "{listed}");
    ensure!(done(&cluster, "exec shop_web id -u")? == "0\n");
    refused(&cluster, "exec other id", "is outside your stacks")?;
    ensure!(done(&cluster, "cp shop_web:/etc/passwd -")?.contains("root:x:0:0"));
    refused(&cluster, "cp other:/etc/passwd -", "`other`")?;

    // Who may change a service is not told how it logs in to its share, and leaves that as it is.
    let share = "source=nas,target=/nas,volume-opt=type=cifs,volume-opt=device=//nas.lan/a,\"volume-opt=o=username=me,pass=hidden\"";
    cluster.shoal(&[&create[..], &["nas", "--replicas", "0", "--mount", share, "test:1"]].concat())?;
    let inspected = done(&cluster, "-c otto service inspect nas")?;
    ensure!(inspected.contains("username=me,pass=***") && !inspected.contains("hidden"), "{inspected}");
    done(&cluster, "-c otto service update -q --label-add a=b nas")?;
    let inspected = cluster.shoal(&["service", "inspect", "nas"])?;
    ensure!(inspected.contains("username=me,pass=hidden"), "{inspected}");

    // What is about one node is not asked of a cluster.
    ensure!(done(&cluster, "-c otto node ls --format {{.Hostname}}")?.lines().count() == 2);
    done(&cluster, "-c otto network create front")?;
    ensure!(done(&cluster, "-c otto network inspect --format {{.Name}} front")? == "front\n");
    done(&cluster, "-c otto volume ls")?;
    for command in ["image ls", "info", "ps", "swarm backup ls", "swarm backup create"] {
        refused(&cluster, &format!("-c otto {command}"), "--host ssh://NODE")?;
    }

    let backup = cluster.dir().join("taken.backup").display().to_string();
    for takes in [&["join-token", "worker"][..], &["backup", "key"], &["backup", "create", &backup]] {
        cluster.shoal(&[&["swarm"][..], takes].concat())?;
    }
    let format = "{{.User}} {{.Call}} {{.Objects}}";
    let audit = cluster.shoal(&["swarm", "audit", "--format", format])?;
    for line in [
        "root CreateService service other",
        "root CreateUser user stan",
        "otto UpdateService service other (replicas)",
        "stan CreateService service shop_web",
        "stan Open task shop_web.1",
        "root GetJoinTokens the join tokens",
        "root GetBackupKey the key of backups",
        "root ExportBackup a backup",
    ] {
        ensure!(audit.lines().any(|written| written == line), "`{line}` is not in\n{audit}");
    }
    ensure!(!audit.contains("stan RemoveService"), "what was refused was not done:\n{audit}");
    let digests = cluster.shoal(&["swarm", "audit", "--format", "{{.Digest}}"])?;
    let log = std::fs::read_to_string(cluster.node("m1").log())?;
    ensure!(digests.lines().all(|digest| log.contains(digest)), "the manager's log lacks a record:\n{audit}");
    for (name, token) in &tokens {
        let secret = token.rsplit('-').next().unwrap_or(token);
        ensure!(!log.contains(secret) && !audit.contains(secret), "the token of {name} is shown");
    }

    check_routes(&cluster)?;
    check_previews(&cluster, &manager)?;

    cluster.shoal(&["user", "rm", "stan"])?;
    refused(&cluster, "service ls", "unknown or revoked user")?;
    done(&cluster, "context rm --force stan")?;
    cluster.finish()
}

const PREVIEW: &str = "
services:
  web:
    image: test:1
    stop_signal: SIGKILL
    volumes: [data:/data]
volumes:
  data:
";

/// Deploys a preview as a CI job does, with only a token, and lets the stack and the token expire.
fn check_previews(cluster: &TestCluster, manager: &str) -> Result<()> {
    let admin = |line: &str| cluster.shoal(&Vec::from_iter(line.split_whitespace()));
    let job = |token: &str, line: &str| -> Result<String> {
        // The first address is a closed port of the manager.
        let hosts = format!("{}:1,{manager}", cluster.node("m1").addr());
        let variables = [("SHOAL_HOST", hosts), ("SHOAL_TOKEN", token.to_owned())];
        let output = run(cluster, &Vec::from_iter(line.split_whitespace()), move |command| {
            command.envs(variables).output()
        })?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    };
    let fails = |token: &str, line: &str, why: &str| {
        job(token, line).is_err_and(|error| error.to_string().contains(why))
    };
    let file = cluster.dir().join("preview.yaml");
    std::fs::write(&file, PREVIEW)?;
    let deploy = format!("stack deploy -q --resolve-image never -c {}", file.display());

    let token = admin("user create -q --role operator --stack shop-pr-* --expires 90d ci")?;
    ensure!(fails(&token, &format!("{deploy} shop"), "stack shop is outside your stacks"));
    refused(cluster, &format!("{deploy} --ttl 1h shop"), "stack shop is permanent")?;
    job(&token, &format!("{deploy} --ttl 72h shop-pr-12"))?;
    ensure!(job(&token, "stack ls")?.contains("expires in"));
    ensure!(job(&token, "volume ls")?.contains("shop-pr-12_data"));

    let update = |options: &str| format!("service update -q {options} shop-pr-12_web");
    ensure!(fails(&token, &update("--oom-score-adj=-1000"), "affects other stacks"));
    admin("swarm update --node-access=false")?;
    ensure!(fails(&token, &update("--host-add node:host-gateway"), "node access is off"));
    admin("swarm update --node-access=true")?;
    let label = "--label com.docker.stack.namespace=shop-pr-12";
    let options = "--priority 9 --host node:host-gateway --constraint node.hostname==m1";
    job(
        &token,
        &format!(
            "service create -q --no-resolve-image --name shop-pr-12_agent {label} {options} --stop-signal SIGKILL test:1"
        ),
    )?;
    ensure!(admin("service inspect --pretty shop-pr-12_agent")?.contains("shop-pr-* (elsewhere 0)"));
    crate::isolation::serve(cluster, "m1")?;
    let agent = cluster.container("shop-pr-12_agent")?;
    let connects = |port: u16| agent.sh(&format!("busybox nc -w 5 node {port} -e true")).is_ok();
    cluster.wait_until("the preview reaches its node", SOON, || Ok(connects(crate::isolation::PORT)))?;
    ensure!(!connects(2377), "the preview reaches the daemon");
    admin("service create -d --replicas 0 --name bank_web --publish 8099:80 test:1")?;
    ensure!(fails(&token, &update("--publish-add 8099:80"), "a port of service `<hidden>`"));
    admin("service rm bank_web shop-pr-12_agent")?;

    job(&token, &format!("{deploy} --detach --ttl 2s shop-pr-12"))?;
    cluster.wait_until("the preview is removed", SOON, || Ok(job(&token, "stack ls -q")?.is_empty()))?;
    ensure!(!admin("volume ls --cluster")?.contains("shop-pr-12_data"));

    done(cluster, &format!("context create --host {manager} --token {token} ci"))?;
    let rotated = admin("user token --rotate ci")?;
    job(&rotated, "stack ls")?;
    ensure!(fails(&token, "stack ls", "revoked"));
    refused(cluster, "-c ci stack ls", "revoked")?;
    let brief = admin("user token --rotate --expires 1ms ci")?;
    cluster.wait_until("the token expires", SOON, || Ok(fails(&brief, "stack ls", "token has expired")))
}

/// Checks the ownership of hosts. The current context is stan's, whose only stack is `shop`; otto operates the whole cluster.
fn check_routes(cluster: &TestCluster) -> Result<()> {
    let admin = |line: &str| cluster.shoal(&Vec::from_iter(line.split_whitespace()));
    let bundle = cluster.dir().join("tls.pem");
    std::fs::write(&bundle, Authority::new()?.issue("secure.test", 1, DAY)?.bundle())?;
    for stack in ["shop", "blog"] {
        let label = format!("--label com.docker.stack.namespace={stack}");
        admin(&format!("secret create {label} {stack}_tls {}", bundle.display()))?;
        admin(&format!(
            "service create -d --replicas 0 {label} --name {stack}_site --route {stack}.test:80 test:1"
        ))?;
    }
    admin("service update -d --route-add *.blog.test:80 blog_site")?;
    admin("swarm update --registry-host registry.test")?;

    let add = |route: &str| format!("service update -d --route-add {route} shop_site");
    for (user, route, why) in [
        ("stan", "blog.test/shop:80", "host blog.test belongs to"),
        ("otto", "blog.test/shop:80", "host blog.test belongs to stack `blog`"),
        ("stan", "*.shop.test:80", "only an admin may add the wildcard"),
        ("otto", "*.shop.test:80", "only an admin may add the wildcard"),
        ("stan", "shop.blog.test:80", "under another owner's wildcard"),
        ("stan", "secure.test:80,tls-secret=blog_tls", "blog_tls"),
        ("stan", "registry.test/shop:80", "reserved for the built-in registry"),
    ] {
        refused(cluster, &format!("-c {user} {}", add(route)), why)?;
    }
    done(cluster, &add("secure.test:80,tls-secret=shop_tls"))?;
    let hosts = done(cluster, "route ls --format {{.Host}}")?;
    ensure!(hosts.contains("secure.test") && !hosts.contains("blog.test"), "{hosts}");
    let hosts = done(cluster, "cert ls -q")?;
    ensure!(hosts.contains("shop.test") && !hosts.contains("blog.test"), "{hosts}");
    done(cluster, "cert renew -d shop.test")?;
    refused(cluster, "cert renew -d blog.test", "blog.test")?;

    refused(cluster, "-c otto swarm update --shared-host blog.test", "admin")?;
    refused(cluster, "-c otto service update -d --force shoal-edge", "admin")?;
    admin("swarm update --shared-host blog.test")?;
    done(cluster, &add("blog.test/shop:80"))?;
    refused(cluster, &add("blog.test:80"), "route blog.test is in use")?;

    // The registry's site would keep the proxies running after all services are removed.
    admin("swarm update --registry-host none").map(drop)
}

#[test]
fn what_a_user_follows_ends_when_they_are_removed() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    cluster.shoal(&["service", "create", "-q", "--name", "other", "test:1"])?;
    let manager = format!("{}:2377", cluster.node("m1").addr());
    let token = user_token(&cluster, "otto", "operator", &[])?;
    done(&cluster, &format!("context create --host {manager} --token {token} otto"))?;
    let followed: [&[&str]; 2] = [
        &["-c", "otto", "events", "--since", "1h"],
        &["-c", "otto", "exec", "other", "sh", "-c", "echo begun; sleep 1000"],
    ];
    let followed = followed.map(|args| follow(&cluster, args));
    let token = user_token(&cluster, "vera", "viewer", &[])?;
    done(&cluster, &format!("context create --host {manager} --token {token} vera"))?;
    let rotated = follow(&cluster, &["-c", "vera", "events", "--since", "1h"]);
    cluster.shoal(&["user", "rm", "otto"])?;
    cluster.shoal(&["user", "token", "--rotate", "vera"])?;
    for child in followed.into_iter().chain([rotated]) {
        let mut child = child?;
        cluster.wait_until("what they follow ends", SOON, || Ok(child.try_wait()?.is_some()))?;
        let mut said = String::new();
        child.stderr.take().context("it has one")?.read_to_string(&mut said)?;
        ensure!(said.contains("the user was removed from the cluster"), "{said}");
    }
    cluster.finish()
}
