//! Ways out of containers that lead through the daemon: copies, programs that are run beside, images with hostile configs.
//!
//! Those that need no daemon are tried in `worker/runtime/tests/containers`.

use anyhow::{Result, ensure};
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use serde_json::{Value, json};
use std::{
    fs,
    os::unix::fs::symlink,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};
use tests::{cluster::TestCluster, images::busybox};

/// How often a race is run at least, and at most.
const RACES: usize = 10;
const RACES_MAX: usize = 1000;

/// Exchanges two files until dropped, as a process of the container may.
struct Exchanging {
    is_over: Arc<AtomicBool>,
    thread: Option<thread::JoinHandle<()>>,
}

impl Exchanging {
    fn begin(one: PathBuf, other: PathBuf) -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        let ends = is_over.clone();
        let thread = thread::spawn(move || {
            while !ends.load(Ordering::Relaxed) {
                let _ = renameat2(AT_FDCWD, &one, AT_FDCWD, &other, RenameFlags::RENAME_EXCHANGE);
            }
        });
        Self { is_over, thread: Some(thread) }
    }
}

impl Drop for Exchanging {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(thread::JoinHandle::join);
    }
}

/// Copies into and out of a folder that is exchanged for a link to the node's files meanwhile.
fn copy_in_a_race(cluster: &TestCluster) -> Result<()> {
    let outside = cluster.dir().join("outside");
    fs::create_dir(&outside)?;
    for name in ["read", "written"] {
        fs::write(outside.join(name), "of the node")?;
    }
    cluster.shoal(&["run", "-d", "--name", "races", "test:1"])?;
    let pid = cluster.shoal(&["inspect", "--format", "{{.State.Pid}}", "races"])?;
    let inside = PathBuf::from(format!("/proc/{}/root/tmp", pid.trim()));
    fs::create_dir(inside.join("folder"))?;
    fs::write(inside.join("folder/read"), "of the container")?;
    symlink(&outside, inside.join("link"))?;
    let [planted, taken] = ["planted", "taken"].map(|name| cluster.dir().join(name).display().to_string());
    fs::write(&planted, "planted")?;

    let exchanging = Exchanging::begin(inside.join("folder"), inside.join("link"));
    // That all are refused would prove nothing.
    let (mut turn, mut taken_out, mut brought_in) = (0, false, false);
    while turn < RACES || !taken_out || !brought_in {
        ensure!(turn < RACES_MAX, "copies are always refused: out {}, in {}", !taken_out, !brought_in);
        if cluster.run("m1", &["cp", "-L", "races:/tmp/folder/read", &taken])?.status.success() {
            let content = fs::read_to_string(&taken)?;
            ensure!(content == "of the container", "copied out: {content}");
            taken_out = true;
        }
        for name in ["written", "new"] {
            let copied = cluster.run("m1", &["cp", &planted, &format!("races:/tmp/folder/{name}")])?;
            brought_in |= copied.status.success();
        }
        turn += 1;
    }
    drop(exchanging);
    for name in ["read", "written"] {
        ensure!(fs::read_to_string(outside.join(name))? == "of the node", "{name} was overwritten");
    }
    ensure!(fs::read_dir(&outside)?.count() == 2, "a copy was made among the node's files");
    cluster.shoal(&["rm", "-f", "races"])?;
    Ok(())
}

/// Runs programs in folders that the daemon, or what it starts, may have open.
fn enter_open_folders(cluster: &TestCluster) -> Result<()> {
    cluster.shoal(&["run", "-d", "--name", "enters", "test:1"])?;
    let climbs =
        format!("{}{}", "../".repeat(30), cluster.dir().join("planted").strip_prefix("/")?.display());
    let looks = format!(
        "for seen in config.json shim.json {climbs}; do [ ! -e $seen ] || echo escaped by $seen; done; echo looked"
    );
    let mut looked = 0;
    let open = (3..20).map(|number| format!("/proc/self/fd/{number}"));
    for folder in open.chain(["/proc/self/root".to_owned()]) {
        let exec = cluster.run("m1", &["exec", "-w", &folder, "enters", "sh", "-c", &looks])?;
        let (has_run, said) = (exec.status.success(), String::from_utf8_lossy(&exec.stdout));
        let expected = if has_run { "looked\n" } else { "" };
        ensure!(said == expected, "exec in {folder}: {said}");
        looked += usize::from(has_run);
    }
    ensure!(looked > 0, "a program may be run in the container's own root");
    cluster.shoal(&["rm", "-f", "enters"])?;
    Ok(())
}

/// Loads an image with a config and runs it: its exit code, and what was said, with and without success.
fn run_image(cluster: &TestCluster, config: Value) -> Result<(Option<i32>, String)> {
    let archive = cluster.dir().join("hostile.tar");
    busybox(&archive, "hostile:1", config)?;
    let loaded = cluster.run("m1", &["image", "load", "-q", "-i", &archive.display().to_string()])?;
    if !loaded.status.success() {
        return Ok((None, String::from_utf8_lossy(&loaded.stderr).into_owned()));
    }
    let ran = cluster.run("m1", &["run", "--rm", "--pull", "never", "hostile:1"])?;
    let said = [ran.stdout, ran.stderr].concat();
    Ok((ran.status.code(), String::from_utf8_lossy(&said).into_owned()))
}

/// Images whose configs are made to be misunderstood are refused in words, and none gets more than it says.
fn run_hostile_configs(cluster: &TestCluster) -> Result<()> {
    let image = |mut config: Value| {
        config["Cmd"] = json!(["sh", "-c", "id -u; id -g; echo $A; echo ran"]);
        run_image(cluster, config)
    };
    for (user, says) in [
        ("4294967295", "expected 0 to"),
        ("4294967296", "expected 0 to"),
        ("99999999999999999999999", "expected 0 to"),
        ("-1", "user `-1` not found"),
        ("0:-1", "group `-1` not found"),
        ("web:4294967295", "expected 0 to"),
        ("root\0", "user `root"),
        ("+0", "user `+0` not found"),
        (" 0", "user ` 0` not found"),
        ("../../etc/passwd", "user `../../etc/passwd` not found"),
    ] {
        let (code, said) = image(json!({ "User": user }))?;
        ensure!(
            code != Some(0) && !said.contains("ran\n") && said.contains(says),
            "user {user:?}: {code:?} {said}"
        );
    }
    for (env, says) in [
        (json!(["=x"]), "expected NAME=value"),
        (json!([""]), "expected NAME=value"),
        (json!(["A=b\0LD_PRELOAD=/x"]), "NUL byte"),
        (json!([format!("A={}", "x".repeat(200 << 10))]), "too long"),
    ] {
        let (code, said) = image(json!({ "Env": env }))?;
        ensure!(
            code != Some(0) && said.contains(says),
            "{code:?} {}",
            said.chars().take(300).collect::<String>()
        );
    }
    // What is odd and harmless goes its way: the last value counts, and a sign in it is a part of it.
    let (code, said) = image(json!({ "User": "2147483647:7", "Env": ["A=1", "A=b=c;$(id)"] }))?;
    ensure!((code, said.as_str()) == (Some(0), "2147483647\n7\nb=c;$(id)\nran\n"), "{code:?} {said}");

    let mut looked = 0;
    for folder in ["/proc/self/fd/3", "/proc/self/fd/7", "/proc/self/fd/8", "/proc/1/cwd"] {
        let climbs = format!(
            "[ ! -e {}{} ] || echo escaped; echo looked",
            "../".repeat(30),
            cluster.dir().join("planted").display()
        );
        let config = json!({ "WorkingDir": folder, "Cmd": ["sh", "-c", climbs] });
        let (_, said) = run_image(cluster, config)?;
        ensure!(!said.contains("escaped"), "image in {folder}: {said}");
        looked += usize::from(said == "looked\n");
    }
    ensure!(looked > 0, "an image may begin in the container's own folder");
    Ok(())
}

/// What steers containers is refused as a place of mounts, be it asked for or declared by an image.
fn mount_over_what_steers(cluster: &TestCluster) -> Result<()> {
    for target in ["/proc", "/proc/self/attr", "/proc/sys", "/dev/null", "/dev/pts", "/dev/console"] {
        let reasons = [format!("cannot mount at {target}"), format!("/proc can be mounted at {target}")];
        let is_rejection = |error: &str| reasons.iter().any(|reason| error.contains(reason));
        let folder = format!("{}:{target}", cluster.dir().display());
        for option in [["--tmpfs", target], ["-v", &folder], ["-v", &format!("data:{target}")]] {
            let refused = cluster.refused(&[&["run", "--rm"], &option[..], &["test:1", "true"]].concat())?;
            ensure!(is_rejection(&refused), "{option:?}: {refused}");
        }
        let (code, said) = run_image(cluster, json!({ "Volumes": { target: {} }, "Cmd": ["true"] }))?;
        ensure!(code != Some(0) && is_rejection(&said), "image with a volume at {target}: {code:?} {said}");
    }
    // With the node's processes its own is of use.
    ensure!(cluster.shoal(&["run", "--rm", "-v", "/proc:/proc", "test:1", "echo", "ran"])? == "ran\n");
    Ok(())
}

#[test]
fn nothing_leads_out_of_a_container_through_the_daemon() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    copy_in_a_race(&cluster)?;
    enter_open_folders(&cluster)?;
    run_hostile_configs(&cluster)?;
    mount_over_what_steers(&cluster)?;
    cluster.finish()
}
