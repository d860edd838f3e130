//! The containers of image builds.

use crate::support::{Node, until};
use std::{
    fs,
    os::unix::fs::{MetadataExt, symlink},
    path::{Path, PathBuf},
};
use tokio::{io::AsyncWriteExt, net::UnixStream, sync::mpsc};
use tokio_util::sync::CancellationToken;
use worker::{BuildCommand, BuildMount, BuildNetwork, BuildOutput, BuildRunError, BuildRunner};

/// Creates a layer with busybox, whose `/etc/resolv.conf` is a symlink.
fn base(node: &Node) -> PathBuf {
    let layer = node.data().join("base");
    for directory in ["bin", "etc", "old"] {
        fs::create_dir_all(layer.join(directory)).unwrap();
    }
    fs::copy("/bin/busybox", layer.join("bin/busybox")).unwrap();
    for applet in ["sh", "cat", "chown", "hostname", "ln", "mv", "sleep", "stat"] {
        symlink("busybox", layer.join("bin").join(applet)).unwrap();
    }
    symlink("/run/resolv.conf", layer.join("etc/resolv.conf")).unwrap();
    fs::write(layer.join("etc/passwd"), "root:x:0:0::/root:/bin/sh\n").unwrap();
    fs::write(layer.join("old/file"), "old\n").unwrap();
    layer
}

fn shell(layer: &Path, script: &str) -> BuildCommand {
    BuildCommand {
        layers: vec![layer.into()],
        output: None,
        args: ["/bin/sh", "-ec", script].map(String::from).into(),
        env: Vec::new(),
        user: String::new(),
        workdir: "/".into(),
        mounts: Vec::new(),
        network: BuildNetwork::Node,
        is_insecure: false,
        settings: Default::default(),
    }
}

async fn run(runner: &BuildRunner, command: BuildCommand) -> (Result<i32, String>, String) {
    let ((sender, mut receiver), cancel) = (mpsc::channel(1), CancellationToken::new());
    let collect = async {
        let mut output = Vec::new();
        while let Some(BuildOutput::Stdout(chunk) | BuildOutput::Stderr(chunk)) = receiver.recv().await {
            output.extend(chunk);
        }
        String::from_utf8(output).unwrap()
    };
    let (result, output) = tokio::join!(runner.run(command, sender, &cancel), collect);
    (result.map_err(|error| error.to_string()), output)
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

async fn until_clean(node: &Node) {
    let is_empty = |name| names(&node.path(name)).iter().all(|name| name == "sandbox");
    until("the cleanup", || {
        ["data/containers", "run/builds", "run/containers", "run/netns"].into_iter().all(is_empty)
    })
    .await;
}

async fn check_layer(node: Node) {
    let daemon = node.up().await;
    let (base, output, cache) = (base(&node), node.data().join("output"), node.data().join("cache"));
    [&output, &cache].into_iter().for_each(|directory| fs::create_dir(directory).unwrap());
    let bind = |subpath: &str, target: &str, is_writable| BuildMount::Layers {
        layers: vec![base.clone()],
        subpath: subpath.into(),
        target: target.into(),
        is_writable,
    };
    let file = |content: &str, target: &str, uid, mode| BuildMount::File {
        content: content.into(),
        target: target.into(),
        uid,
        gid: 0,
        mode,
    };
    let mounts = vec![
        bind("/old", "/mnt/a/src", true),
        bind("old/file", "/etc/one", false),
        file("secret\n", "/run/secrets/word", 7, 0o400),
        file("#!/bin/sh\necho script\n", "/dev/pipes/script", 0, 0o755),
        BuildMount::Directory { source: cache.clone(), target: "/var/cache".into(), is_writable: true },
        BuildMount::Tmpfs { target: "/scratch".into(), size_bytes: None },
    ];
    let script = "echo new >/mnt/a/src/file; cat /mnt/a/src/file /etc/one /run/secrets/word; /dev/pipes/script
        stat -c %u /run/secrets/word; hostname; echo $HOME; echo >/scratch/x; echo >/var/cache/x; mv /old /new; chown 5:6 /new/file";
    let command = BuildCommand { output: Some(output.clone()), mounts, ..shell(&base, script) };
    let expected = "new\nold\nsecret\nscript\n7\nbuildkitsandbox\n/root\n";
    assert_eq!(run(&daemon.handle.build_runner(), command).await, (Ok(0), expected.to_owned()));
    assert_eq!(names(&output), ["new", "old"]);
    assert_eq!(fs::read_to_string(output.join("new/file")).unwrap(), "old\n");
    assert_eq!(fs::read_to_string(base.join("old/file")).unwrap(), "old\n");
    let owner = |path: PathBuf| fs::metadata(path).map(|it| (it.uid(), it.gid())).unwrap();
    assert_eq!(
        [output.join("new"), output.join("new/file"), cache.join("x")].map(owner),
        [(0, 0), (5, 6), (0, 0)]
    );
    until_clean(&node).await;
    daemon.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_layer_has_the_changes_and_no_mount_points() {
    check_layer(Node::new().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_layer_is_the_same_with_user_remapping() {
    let mut node = Node::new().await;
    node.remap_users();
    check_layer(node).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_and_canceled_commands_leave_nothing() {
    let node = Node::new().await;
    node.put_on_small_disk();
    let daemon = node.up().await;
    let (runner, base) = (daemon.handle.build_runner(), base(&node));
    let error = async |command| run(&runner, command).await.0.unwrap_err();
    assert_eq!(run(&runner, shell(&base, "echo no >&2; exit 3")).await, (Ok(3), "no\n".to_owned()));
    let missing = error(BuildCommand { layers: Vec::new(), ..shell(&base, "") }).await;
    assert!(missing.contains("the image has no /bin/sh"), "{missing}");
    let unknown = error(BuildCommand { user: "web".into(), ..shell(&base, "") }).await;
    assert!(unknown.contains("user `web` not found"), "{unknown}");
    let binary = error(BuildCommand { env: vec!["KEY=hidden\0".into()], ..shell(&base, "") }).await;
    assert!(binary.contains("`KEY`") && !binary.contains("hidden"), "{binary}");
    let (result, output) = run(&runner, shell(&base, "cat /dev/zero >/full")).await;
    assert!(
        result.as_ref().is_err_and(|error| error.contains("filled the node's disk")),
        "{result:?}: {output}"
    );

    // A root without layers.
    let program = BuildMount::Host { source: "/bin/busybox".into(), target: "/bin/sh".into() };
    let command = BuildCommand { layers: Vec::new(), mounts: vec![program], ..shell(&base, "echo alone") };
    assert_eq!(run(&runner, command).await, (Ok(0), "alone\n".to_owned()));

    for is_dropped in [false, true] {
        let ((sender, mut receiver), cancel) = (mpsc::channel(1), CancellationToken::new());
        let mut running = Box::pin(runner.run(shell(&base, "echo started; sleep 1000"), sender, &cancel));
        tokio::select! {
            result = &mut running => panic!("{result:?}"),
            _ = receiver.recv() => assert!(daemon.handle.tasks().unwrap().is_empty()),
        }
        if is_dropped {
            drop(running);
        } else {
            cancel.cancel();
            assert!(matches!(running.await, Err(BuildRunError::Canceled)));
        }
        until_clean(&node).await;
    }
    daemon.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_to_a_mounted_socket_reach_the_builder() {
    let node = Node::new().await;
    let daemon = node.up().await;
    let base = base(&node);
    let (connections, mut accepted) = mpsc::channel::<UnixStream>(1);
    let socket = BuildMount::Socket { connections, target: "/run/agent".into(), uid: 0, gid: 0, mode: 0o600 };
    let mut command = BuildCommand { mounts: vec![socket], ..shell(&base, "") };
    let system = ["/usr", "/lib", "/lib64"].into_iter().filter(|path| Path::new(path).exists());
    command.mounts.extend(system.map(|path| BuildMount::Host { source: path.into(), target: path.into() }));
    let script = "import socket; s = socket.socket(socket.AF_UNIX); s.connect('/run/agent'); print(s.recv(9).decode())";
    command.args = ["/usr/bin/python3", "-c", script].map(String::from).into();
    tokio::spawn(async move { accepted.recv().await.unwrap().write_all(b"hello").await.unwrap() });
    assert_eq!(run(&daemon.handle.build_runner(), command).await, (Ok(0), "hello\n".to_owned()));
    daemon.stop().await;
}
