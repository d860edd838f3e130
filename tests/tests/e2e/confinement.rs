//! How closely containers are confined: each option reaches the kernel, and those that let a container out of what confines
//! others take a cluster that allows them.

use anyhow::{Result, ensure};
use std::{fs, path::Path};
use tests::cluster::{SOON, TestCluster};

/// The numbers of `/dev/fuse` (Documentation/admin-guide/devices.txt).
const FUSE: &str = "c 10 229";

/// What a container is asked, and what it is to answer.
struct Question<'a> {
    options: Vec<&'a str>,
    command: String,
    answer: String,
}

fn ask<'a>(options: &[&'a str], command: impl Into<String>, answer: impl Into<String>) -> Question<'a> {
    Question { options: options.to_vec(), command: command.into(), answer: answer.into() }
}

/// A line of this process's own status.
fn own_status(name: &str) -> Result<String> {
    let status = fs::read_to_string("/proc/self/status")?;
    Ok(status.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default().trim().to_owned())
}

fn own_namespace(kind: &str) -> Result<String> {
    Ok(fs::read_link(Path::new("/proc/self/ns").join(kind))?.display().to_string())
}

fn run(cluster: &TestCluster, options: &[&str], command: &str) -> Result<String> {
    let (head, tail) = (["job", "run", "-q", "--wait", "--rm"], ["test:1", "sh", "-c", command]);
    cluster.shoal(&[&head, options, &tail].concat())
}

#[test]
fn each_option_reaches_the_kernel_once_the_cluster_allows_it() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let profile = cluster.dir().join("no-chmod.json");
    fs::write(
        &profile,
        r#"{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [
            {"names": ["chmod", "fchmodat", "fchmodat2"], "action": "SCMP_ACT_ERRNO", "errnoRet": 13, "args": null}]}"#,
    )?;
    let own_profile = format!("seccomp={}", profile.display());
    let parent = format!("/batch-{}", std::process::id());
    let status = |name: &str| format!("busybox awk '/^{name}:/ {{print $2}}' /proc/self/status");
    let namespace = |kind: &str| format!("busybox readlink /proc/self/ns/{kind}");
    let fuse =
        format!("busybox mknod /tmp/fuse {FUSE}; (: </tmp/fuse) 2>/dev/null && echo open || echo closed");
    // With version 1 of cgroups there is one for each controller.
    let cgroup = "for at in /sys/fs/cgroup/pids /sys/fs/cgroup; do \
        busybox mkdir $at/a 2>/dev/null && busybox rmdir $at/a && echo made && break; done; true";
    let over_proc = "busybox grep -c ' /proc/[a-z]' /proc/self/mountinfo; true";
    let hostname = fs::read_to_string("/proc/sys/kernel/hostname")?.trim().to_owned();
    let first_process = fs::read_to_string("/proc/1/comm")?.trim().to_owned();

    let harmless = [
        ask(&[], status("Seccomp"), "2"),
        ask(&[], status("NoNewPrivs"), "0"),
        ask(&[], &fuse, "closed"),
        ask(&[], cgroup, ""),
        ask(&[], "cat /proc/1/comm; true", "sh"),
        ask(&["--security-opt", "no-new-privileges"], status("NoNewPrivs"), "1"),
        ask(&["--security-opt", "no-new-privileges"], status("Seccomp"), "2"),
        ask(&["--ipc", "none"], "ls -d /dev/shm 2>/dev/null || echo none", "none"),
        ask(&["--shm-size", "5m"], "busybox df -k /dev/shm | busybox awk 'END {print $2}'", "5120"),
        ask(&["--cgroupns", "private"], "busybox grep -c shoal- /proc/self/cgroup; true", "0"),
        ask(
            &["--cgroup-parent", &parent],
            format!("busybox grep -q {parent}/shoal- /proc/self/cgroup && echo in"),
            "in",
        ),
        ask(&["--mac-address", "02:42:ac:11:00:77"], "cat /sys/class/net/eth0/address", "02:42:ac:11:00:77"),
    ];
    let dangerous = [
        ask(&["--privileged"], status("Seccomp"), "0"),
        ask(&["--privileged"], status("CapEff"), own_status("CapBnd:")?),
        ask(&["--privileged"], "(: </dev/loop-control) && echo open", "open"),
        ask(&["--privileged"], cgroup, "made"),
        ask(&["--device", "/dev/fuse"], "(: <>/dev/fuse) && echo open", "open"),
        ask(
            &["--device", "/dev/fuse:/dev/mine:r"],
            "(: </dev/mine) && (: >/dev/mine) 2>/dev/null || echo read-only",
            "read-only",
        ),
        ask(&["--device", "/dev/net"], "ls /dev/net", "tun"),
        ask(&["--device-cgroup-rule", "c 10:229 rwm"], &fuse, "open"),
        ask(&["--pid", "host"], "cat /proc/1/comm", first_process),
        ask(&["--ipc", "host"], namespace("ipc"), own_namespace("ipc")?),
        ask(&["--uts", "host"], "hostname", hostname),
        ask(&["--userns", "host"], namespace("user"), own_namespace("user")?),
        ask(&["--cgroupns", "host"], namespace("cgroup"), own_namespace("cgroup")?),
        ask(&["--security-opt", "seccomp=unconfined"], status("Seccomp"), "0"),
        ask(
            &["--security-opt", &own_profile],
            "touch /tmp/a; busybox chmod 600 /tmp/a 2>/dev/null || echo refused",
            "refused",
        ),
        ask(&["--security-opt", "systempaths=unconfined"], over_proc, "0"),
    ];

    for Question { options, .. } in &dangerous {
        let refused = cluster.refused(&[&["service", "create"], &options[..], &["test:1"]].concat())?;
        ensure!(refused.contains("run `shoal swarm update --allow "), "{options:?}: {refused}");
    }
    ensure!(cluster.shoal(&["service", "ls", "-q"])?.is_empty(), "nothing was made");
    cluster.shoal(&["swarm", "update", "--allow", "all"])?;
    ensure!(cluster.shoal(&["info"])?.contains("Allowed: devices,host-namespaces,privileged,unconfined"));

    let mut wrong = Vec::new();
    for Question { options, command, answer } in harmless.iter().chain(&dangerous) {
        match run(&cluster, options, command) {
            Ok(said) if said.trim() == answer => {}
            Ok(said) => {
                wrong.push(format!("{options:?}: `{command}` says `{}`, not `{answer}`", said.trim()))
            }
            Err(error) => wrong.push(format!("{options:?}: {error:#}")),
        }
    }
    remove_cgroup(&parent)?;
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    cluster.finish()
}

#[test]
fn a_container_does_not_run_without_the_apparmor_profile_that_it_asks_for() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    cluster.shoal(&["swarm", "update", "--allow", "all"])?;
    let refused =
        cluster.refused(&["run", "--rm", "--security-opt", "apparmor=not-loaded", "test:1", "true"])?;
    let has_apparmor =
        fs::read_to_string("/sys/module/apparmor/parameters/enabled").is_ok_and(|it| it.trim() == "Y");
    ensure!(
        has_apparmor || refused.contains("AppArmor is not enabled") && refused.contains("not-loaded"),
        "{refused}"
    );
    cluster.finish()
}

#[test]
fn a_node_without_the_device_rejects_the_task_with_the_reason() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    cluster.shoal(&["swarm", "update", "--allow", "devices,host-namespaces"])?;
    // A probe is one more program in the container, and confined as the first one.
    let options =
        "service create -d --name web --device /dev/no-such --pid host --health-interval 1s --health-cmd";
    let probe = "[ -c /dev/fuse ] && [ $$ != 1 ] && cat /proc/self/status | busybox grep -q 'NoNewPrivs:.1'";
    cluster.shoal(&options.split_whitespace().chain([probe, "test:1"]).collect::<Vec<_>>())?;
    cluster.wait_until("the reason is shown", SOON, || {
        let shown = cluster.shoal(&["service", "ps", "--no-trunc", "--format", "{{.Error}}", "web"])?;
        Ok(shown.contains("device `/dev/no-such` not found on this node"))
    })?;

    // What is not allowed any more runs on, and can't be made anew.
    let update = "service update -q --device-rm /dev/no-such --device-add /dev/fuse --security-opt-add no-new-privileges web";
    cluster.shoal(&update.split_whitespace().collect::<Vec<_>>())?;
    let shown = cluster.shoal(&["service", "inspect", "web"])?;
    ensure!(
        shown.contains("\"PathInContainer\": \"/dev/fuse\"") && shown.contains("\"NoNewPrivileges\": true"),
        "{shown}"
    );
    cluster.shoal(&["swarm", "update", "--allow", "none"])?;
    cluster.shoal(&["service", "scale", "-q", "web=2"])?;
    ensure!(cluster.running("web")?.len() == 2);
    let refused = cluster.refused(&["service", "update", "--force", "web"])?;
    ensure!(refused.contains("--device, --pid host: not allowed by the cluster settings"), "{refused}");
    cluster.finish()
}

/// A cgroup that was named for containers stays when they are gone, as its limits do.
fn remove_cgroup(path: &str) -> Result<()> {
    for hierarchy in fs::read_dir("/sys/fs/cgroup")?.flatten() {
        let folder = hierarchy.path().join(path.trim_start_matches('/'));
        if folder.is_dir() {
            fs::remove_dir(folder)?;
        }
    }
    let unified = Path::new("/sys/fs/cgroup").join(path.trim_start_matches('/'));
    if unified.is_dir() {
        fs::remove_dir(unified)?;
    }
    Ok(())
}
