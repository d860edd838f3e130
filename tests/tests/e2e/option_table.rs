//! Options of a service that no other test is about: what is said with them is so in the containers, and after an update.

use anyhow::{Result, ensure};
use std::{collections::BTreeMap, fs, path::Path, process::Command};
use tests::cluster::{SOON, TestCluster, program};

/// Tells what the container finds.
const TELL: &str = r#"
can() { busybox mknod /tmp/$1 $2; (: </tmp/$1) 2>/dev/null && echo $1; }
limit() { busybox cat /sys/fs/cgroup/$1 /sys/fs/cgroup/$2 2>/dev/null | busybox awk '{print $1}'; }
echo args $* in $(busybox pwd)
echo limits $(limit cpu/cpu.cfs_quota_us cpu.max) $(limit memory/memory.limit_in_bytes memory.max) $(limit pids/pids.max pids.max)
echo env $A $B $C $TIER $DOCKER_RESOURCE_GPU
echo groups $(id -G)
echo caps $(busybox awk '/^CapEff/ {print $2}' /proc/self/status)
echo no-new-privileges $(busybox awk '/^NoNewPrivs/ {print $2}' /proc/self/status)
echo devices $(can fuse 'c 10 229') $(can loop 'c 10 237')
echo hosts $(busybox awk '/192.0.2/ {print $2}' /etc/hosts)
echo files $(ls /extra)
echo page $(cat /extra/index.html)
echo search $(busybox awk '/^search/ {print $2}' /etc/resolv.conf)
echo links $(ls /sys/class/net | busybox wc -l)
httpd -p 8080 -h /extra
echo told
sleep 1000000
"#;

/// What the newest task of the service has told.
fn told(cluster: &TestCluster) -> Result<String> {
    let told = || cluster.shoal(&["service", "logs", "--raw", "all.1"]);
    cluster.wait_until("the task has told what it finds", SOON, || Ok(told()?.ends_with("told\n")))?;
    told()
}

/// The labels of the only running container, as the node keeps them for whoever looks at its containers.
fn container_labels(cluster: &TestCluster) -> Result<String> {
    let task = cluster.container("all")?.task;
    let find =
        Command::new("find").arg(cluster.dir()).args(["-path", &format!("*/{task}/labels.json")]).output()?;
    let labels = fs::read_to_string(String::from_utf8(find.stdout)?.trim())?;
    let labels: serde_json::Value = serde_json::from_str(&labels)?;
    let own = |name: &str| labels[name].as_str().unwrap_or("none").to_owned();
    Ok(format!("{} {}", own("team"), own("floor")))
}

#[test]
fn what_a_service_is_created_with_and_updated_to_is_found_by_its_containers() -> Result<()> {
    let cluster = TestCluster::start_with(1, 0, &["--node-generic-resource=gpu=A"])?;
    cluster.load_busybox()?;
    cluster.shoal(&["swarm", "update", "--allow", "all"])?;
    cluster.shoal(&["network", "create", "front"])?;
    for (name, content) in [("tell", TELL), ("first", "1"), ("second", "2"), ("env", "C=file\n")] {
        let path = cluster.dir().join(name);
        fs::write(&path, content)?;
        cluster.shoal(&["config", "create", name, &path.display().to_string()])?;
    }
    let file = cluster.dir().join("env").display().to_string();

    let options = "service create -q --name all --stop-signal SIGKILL --env A=1 --env B=1 --env TIER={{.Service.Labels.tier}} \
        --label tier=web --container-label team=a --container-label floor=1 --group web --cap-drop CHOWN \
        --security-opt no-new-privileges --host db:192.0.2.1 --config source=tell,target=/tell \
        --config source=first,target=/extra/index.html --mount type=tmpfs,target=/extra/a --network front --publish 8080:8080 \
        --constraint node.hostname==m1 --workdir /tmp --limit-cpu 0.5 --limit-memory 64m --limit-pids 40";
    let words = ["--device-cgroup-rule", "c 10:229 rwm", "--entrypoint", "sh /tell", "--env-file", &file];
    let create = options.split_whitespace().chain(words).chain(["test:1", "one", "two"]);
    cluster.shoal(&create.collect::<Vec<_>>())?;
    let created = "args one two in /tmp\nlimits 50000 67108864 40\nenv 1 1 file web\ngroups 0 102\ncaps 00000000a80425fa\nno-new-privileges 1\ndevices fuse\n\
        hosts db\nfiles a index.html\npage 1\nsearch\nlinks 4\ntold\n";
    let first = told(&cluster)?;
    ensure!(first == created, "{first}");
    ensure!(container_labels(&cluster)? == "a 1");
    cluster.wait_until("it answers", SOON, || Ok(cluster.http("m1", "m1", 8080).is_ok()))?;

    let edits = "service update --quiet --args three --env-add A=2 --env-rm B --label-rm tier --container-label-add team=b \
        --container-label-rm floor --group-add 7 --group-rm web --cap-add CHOWN --security-opt-rm no-new-privileges \
        --host-add cache:192.0.2.2 --host-rm db --config-add source=second,target=/extra/index.html --config-rm first \
        --mount-add type=tmpfs,target=/extra/b --mount-rm /extra/a --network-rm front --publish-rm 8080 \
        --constraint-rm node.hostname==m1 --generic-resource-add gpu=1 --dns-search-add lan --workdir /data --limit-cpu 0.25 --limit-memory 128m \
        --limit-pids 41";
    let rules =
        ["--device-cgroup-rule-add", "c 10:237 rwm", "--device-cgroup-rule-rm", "c 10:229 rwm", "all"];
    cluster.shoal(&edits.split_whitespace().chain(rules).collect::<Vec<_>>())?;
    let updated = "args three in /data\nlimits 25000 134217728 41\nenv 2 file A\ngroups 0 7\ncaps 00000000a80425fb\nno-new-privileges 0\ndevices loop\n\
        hosts cache\nfiles b index.html\npage 2\nsearch lan\nlinks 2\ntold\n";
    let second = told(&cluster)?;
    ensure!(second == updated, "{second}");
    ensure!(container_labels(&cluster)? == "b none");
    ensure!(cluster.http("m1", "m1", 8080).is_err(), "a port that is not published any more is closed");
    let spec =
        cluster.shoal(&["service", "inspect", "--format", "{{json .Spec.TaskTemplate.Placement}}", "all"])?;
    ensure!(!spec.contains("m1"), "{spec}");

    cluster.shoal(&["service", "update", "-q", "--rollback", "all"])?;
    let third = told(&cluster)?;
    ensure!(third == created, "{third}");
    cluster.finish()
}

/// How many running tasks of a service each node has.
fn per_node(cluster: &TestCluster, service: &str) -> Result<BTreeMap<String, usize>> {
    let mut counts = BTreeMap::new();
    for (_, node, _) in cluster.running(service)? {
        *counts.entry(node).or_default() += 1;
    }
    Ok(counts)
}

#[test]
fn tasks_are_spread_by_preference_and_found_one_by_one() -> Result<()> {
    let cluster = TestCluster::start(1, 2)?;
    cluster.load_busybox()?;
    cluster.shoal(&["network", "create", "front"])?;
    for (node, zone) in [("m1", "a"), ("w1", "a"), ("w2", "b")] {
        cluster.shoal(&["node", "update", "--label-add", &format!("zone={zone}"), node])?;
    }
    let create = "service create -q --name web --replicas 6 --placement-pref spread=node.labels.zone --network front \
        --endpoint-mode dnsrr --update-parallelism 0 test:1";
    cluster.shoal(&create.split_whitespace().collect::<Vec<_>>())?;
    let half = per_node(&cluster, "web")?;
    ensure!(half.get("w2") == Some(&3), "the only node of its zone has half: {half:?}");
    let client = "service create -q --name client --network front test:1";
    cluster.shoal(&client.split(' ').collect::<Vec<_>>())?;
    let client = cluster.container("client")?;
    ensure!(client.resolve("web")?.len() == 6, "each task's address: {:?}", client.resolve("web")?);

    let edit =
        "service update -q --placement-pref-rm spread=node.labels.zone --endpoint-mode vip --force web";
    cluster.shoal(&edit.split(' ').collect::<Vec<_>>())?;
    let even = per_node(&cluster, "web")?;
    ensure!(even.values().all(|count| *count == 2), "{even:?}");
    cluster.wait_until("there is one address", SOON, || Ok(client.resolve("web")?.len() == 1))?;
    let edit = "service update -q --placement-pref-add spread=node.labels.zone web";
    cluster.shoal(&edit.split(' ').collect::<Vec<_>>())?;
    let half = per_node(&cluster, "web")?;
    ensure!(half.get("w2") == Some(&3), "{half:?}");
    cluster.finish()
}

/// Every option that a command's help shows.
fn options_of(command: &str) -> Result<Vec<String>> {
    let output = Command::new(program()?).args(command.split(' ')).arg("--help").output()?;
    let help = String::from_utf8(output.stdout)?;
    let begins = |line: &str| {
        let line = line.trim_start();
        // `-e, --env <VARIABLE>` or `--env <VARIABLE>`
        let long = if line.starts_with("--") { line } else { line.strip_prefix('-')?.split_once(", ")?.1 };
        let name = long.strip_prefix("--")?.split([' ', '[', '=']).next()?;
        Some(format!("--{name}"))
    };
    Ok(help.lines().filter_map(begins).collect())
}

/// The text of all tests below a folder, but for that of commands that are refused.
fn sources(folder: &Path) -> Result<String> {
    let mut text = String::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.ends_with("e2e/refusals/commands.rs") || path.extension().is_some_and(|it| it == "gz") {
            continue;
        }
        text += &if path.is_dir() { sources(&path)? } else { fs::read_to_string(&path)? };
    }
    Ok(text)
}

#[test]
fn every_option_of_a_service_is_in_an_end_to_end_test() -> Result<()> {
    let text = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests"))?;
    let is_tried = |option: &str| {
        let ends = |rest: &str| !rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '-');
        text.match_indices(option).any(|(place, _)| ends(&text[place + option.len()..]))
    };
    for command in ["service create", "service update", "job run"] {
        let options = options_of(command)?;
        ensure!(options.len() > 80, "{command}: {options:?}");
        let missing: Vec<_> =
            options.iter().filter(|option| *option != "--help" && !is_tried(option)).collect();
        ensure!(missing.is_empty(), "no end-to-end test has these of `{command}`: {missing:?}");
    }
    Ok(())
}
