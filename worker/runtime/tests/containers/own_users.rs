//! Containers whose users are others on the node.

use crate::{
    exec::Sleeper,
    support::{Node, RUNTIME, Request},
};
use proto::model::Propagation;
use std::{
    env, fs,
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
};
use tempfile::TempDir;
use worker_core::{
    oci_spec::{ResolvedMount, ResolvedSource, exec::ExecSpec},
    user_map::UserMap,
};
use worker_runtime::{StagedMount, StagedOrigin};

/// Whom root of the containers is here.
const ROOT: u32 = 300_000;

fn users() -> UserMap {
    let ids = format!("0 {ROOT} 65536\n");
    UserMap { users: ids.parse().unwrap(), groups: ids.parse().unwrap() }
}

fn remapped(script: &str) -> Request {
    Request { users: Some(users()), ..Request::script(script) }
}

/// Returns constructors of script requests without and with a user namespace. External runtimes support only the first.
pub fn user_modes() -> Vec<fn(&str) -> Request> {
    if env::var_os(RUNTIME).is_some() { vec![Request::script] } else { vec![Request::script, remapped] }
}

/// A folder of the node with a file that is user 33's, mounted at `/data`.
fn with_data(request: &mut Request) -> TempDir {
    let data = tempfile::tempdir().unwrap();
    fs::write(data.path().join("old"), "").unwrap();
    chown(data.path().join("old"), Some(33), Some(33)).unwrap();
    let source = ResolvedSource::Path(data.path().into());
    request.mounts = vec![ResolvedMount { target: "/data".into(), read_only: false, source }];
    data
}

#[test]
fn root_in_a_container_is_nobody_on_its_node_and_owns_image_and_volumes_all_the_same() {
    let node = Node::new();
    let script = "id -u; stat -c '%u %n' / /bin/plain /data /data/old; echo x >/data/new; echo x >/bin/plain && echo wrote; \
        chown 5:6 /data/new; mkdir /own && ls /sys/class/net; pwd; echo direct >/dev/stdout; exec cat /proc/self/uid_map";
    let mut request = remapped(script);
    request.container.workdir = Some("/made/here".into());
    let data = with_data(&mut request);
    let (code, text) = node.run(&request);
    let words: Vec<&str> = text.split_whitespace().collect();
    let expected = "0 0 / 0 /bin/plain 0 /data 33 /data/old wrote lo /made/here direct 0 300000 65536";
    assert_eq!((code, words.join(" ").as_str()), (0, expected));
    let new = fs::metadata(data.path().join("new")).unwrap();
    assert_eq!((new.uid(), new.gid()), (5, 6), "another container finds it as it was left");
    let changed = fs::metadata(node.runtime.dir(request.task).upper().join("bin/plain")).unwrap();
    assert_eq!(changed.uid(), ROOT);
    assert_eq!(fs::metadata(node.image.join("top/bin/plain")).unwrap().uid(), 0, "the image stays as it is");
    let owners = node.runtime.files_left(request.task, |root, users| {
        let users = users.unwrap().users;
        let owner = |path| users.inside(fs::metadata(root.join(path)).unwrap().uid());
        ["bin/plain", "bin/busybox", "data/old"].map(owner)
    });
    assert_eq!(owners.unwrap(), Some([Some(0), Some(0), Some(33)]));
}

#[test]
fn what_people_mount_from_the_node_keeps_its_owners() {
    let node = Node::new();
    let secret = tempfile::tempdir().unwrap();
    fs::write(secret.path().join("file"), "of the node's root").unwrap();
    fs::set_permissions(secret.path().join("file"), fs::Permissions::from_mode(0o600)).unwrap();
    fs::set_permissions(secret.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let mut request = remapped("cat /srv/file 2>&1; rm -f /srv/file 2>&1; echo; stat -c %u /srv/file");
    let at = node.runtime.dir(request.task).staged(0);
    let (origin, propagation) = (StagedOrigin::Path(secret.path().into()), Propagation::RPrivate);
    request.staged =
        vec![StagedMount { at: at.clone(), origin, subpath: None, propagation, is_containers: false }];
    request.mounts =
        vec![ResolvedMount { target: "/srv".into(), read_only: false, source: ResolvedSource::Path(at) }];
    let (_, text) = node.run(&request);
    assert!(text.matches("Permission denied").count() == 2 && text.ends_with("65534"), "{text}");
}

#[test]
fn places_that_are_made_in_a_volume_belong_to_its_root() {
    let [outer, inner] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    // As that of a database is its own user's.
    chown(outer.path(), Some(33), Some(33)).unwrap();
    let mut request =
        remapped("stat -c '%u %n' /data/new /data/new/inner /data/new/memory; echo x >/data/new/memory/x");
    let mount = |target: &str, source| ResolvedMount { target: target.into(), read_only: false, source };
    request.mounts = vec![
        mount("/data", ResolvedSource::Path(outer.path().into())),
        mount("/data/new/inner", ResolvedSource::Path(inner.path().into())),
        mount(
            "/data/new/memory",
            ResolvedSource::Tmpfs { size_bytes: None, mode: Some(0o700), options: Default::default() },
        ),
    ];
    let (code, text) = Node::new().run(&request);
    assert_eq!((code, text.as_str()), (0, "0 /data/new\n0 /data/new/inner\n0 /data/new/memory"));
    assert_eq!(
        fs::metadata(outer.path().join("new")).unwrap().uid(),
        0,
        "another container finds it as its own"
    );
}

#[test]
fn the_owner_of_a_tmpfs_is_a_user_of_the_container() {
    let mut request = remapped("stat -c %u:%g /memory");
    let options = proto::model::TmpfsMountOptions::parse(["uid=1000"]).unwrap();
    let source = ResolvedSource::Tmpfs { size_bytes: None, mode: None, options };
    request.mounts = vec![ResolvedMount { target: "/memory".into(), read_only: false, source }];
    assert_eq!(Node::new().run(&request), (0, "1000:0".to_owned()));
}

#[test]
fn it_has_its_own_ports_capabilities_and_limits() {
    let node = Node::new();
    let script = "nc -l -p 80 >/dev/null & \
        until netstat -ltn | grep -q ':80 '; do kill -0 $! || exit 3; sleep 0.05; done; \
        grep CapEff /proc/self/status | cut -f2; ulimit -Hn; hostname; ping -c1 -w1 127.0.0.1 2>&1 | grep -c permitted";
    let mut request = remapped(script);
    request.container.ulimits = vec!["nofile=2048:4096".parse().unwrap()];
    request.container.hostname = Some("box".into());
    let (_, text) = node.run(&request);
    assert_eq!(text, "00000000a80425fb\n4096\nbox\n0");
}

#[test]
fn programs_that_are_run_beside_have_the_same_users() {
    let sleeper = Sleeper::of(Node::new(), &remapped("exec sleep 1000000"));
    let script = "id -u; id -g; echo x >/etc/passwd; stat -c %u /etc/passwd; echo by name >/dev/stderr";
    let args = ["sh", "-c", script].map(String::from).into();
    let (code, said, complained) =
        sleeper.run(ExecSpec { args, user: Some("web".into()), ..ExecSpec::default() });
    assert_eq!((code, said.as_str()), (0, "101\n102\n0\n"));
    assert!(
        complained.contains("can't create /etc/passwd") && complained.ends_with("by name\n"),
        "{complained}"
    );
    let capabilities = "grep -E '^Cap(Inh|Eff|Bnd)' /proc/self/status | cut -f2; tty; echo x >/dev/tty";
    let args = ["sh", "-c", capabilities].map(String::from).into();
    let terminal = Some(Default::default());
    let (code, said, _) = sleeper.run(ExecSpec { args, terminal, ..ExecSpec::default() });
    let expected = "0000000000000000 00000000a80425fb 00000000a80425fb /dev/pts/0 x";
    assert_eq!((code, said.split_whitespace().collect::<Vec<_>>().join(" ").as_str()), (0, expected));
}

#[test]
fn a_user_beyond_those_that_containers_have_is_refused_with_the_reason() {
    let mut request = remapped("true");
    request.container.user = Some("70000".into());
    let refused = Node::new().refusal(&request);
    assert!(refused.contains("user 70000 is outside") && refused.contains("--userns-remap"), "{refused}");
}
