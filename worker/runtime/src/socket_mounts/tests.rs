//! Socket mounts in real mount namespaces. Needs root.

use super::*;
use std::{
    io::{BufRead, BufReader},
    os::unix::net::{UnixListener, UnixStream},
    process::{Child, Command, Stdio},
};

/// A process with a mount namespace of its own.
struct Sandbox(Child);

impl Sandbox {
    /// Runs a script in a directory, then waits under `wrapper` until it is dropped.
    fn start(dir: &Path, script: &str, wrapper: &str) -> Self {
        let script = format!("set -e; {script}; exec {wrapper} sh -c 'echo ready; exec cat'");
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", &script]).current_dir(dir);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let sandbox = Self(child);
        assert_eq!(line, "ready\n");
        sandbox
    }

    fn process(&self) -> PathBuf {
        format!("/proc/{}", self.0.id()).into()
    }

    fn reaches(&self, name: &str) -> bool {
        UnixStream::connect(self.process().join("cwd").join(name)).is_ok()
    }

    fn mounts_at(&self, point: &Path) -> Vec<MountEntry> {
        let mounts = mountinfo::parse(&fs::read(self.process().join("mountinfo")).unwrap());
        mounts.into_iter().filter(|mount| mount.point == point).collect()
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Binds a socket as the daemon does.
fn listen(path: &Path) -> UnixListener {
    let new = path.with_extension("new");
    let listener = UnixListener::bind(&new).unwrap();
    fs::rename(new, path).unwrap();
    listener
}

#[test]
fn only_visible_mounts_of_the_dead_socket_get_the_live_one() {
    let dir = tempfile::tempdir().unwrap();
    let (socket, other) = (dir.path().join("api.sock"), dir.path().join("other.sock"));
    let listeners = (listen(&socket), listen(&other));
    let script = "mkdir covered; touch plain 'read only' foreign covered/sock removed; ln -s api.sock link; \
        mount --bind link plain; mount --bind -o ro api.sock 'read only'; mount --bind other.sock foreign; \
        mount --bind api.sock covered/sock; mount -t tmpfs none covered; touch covered/sock; \
        mount --bind api.sock removed; umount removed";
    let sandbox = Sandbox::start(dir.path(), script, "");
    drop(listeners);
    for _ in 0..2 {
        let _listeners = (listen(&socket), listen(&other));
        assert!(!sandbox.reaches("plain"));
        refresh_in(&[sandbox.process()], std::slice::from_ref(&socket)).unwrap();
        let reached =
            ["plain", "read only", "foreign", "covered/sock", "removed"].map(|name| sandbox.reaches(name));
        assert_eq!(reached, [true, true, false, false, false]);
        let read_only = |name: &str| -> Vec<bool> {
            let mounts = sandbox.mounts_at(&dir.path().join(name));
            mounts.iter().map(|mount| mount.restrictions & nix::libc::MOUNT_ATTR_RDONLY != 0).collect()
        };
        assert_eq!((read_only("plain"), read_only("read only")), (vec![false], vec![true]));
    }
}

#[test]
fn a_locked_mount_is_covered_once_and_its_pin_lasts_as_long_as_it_does() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("api.sock");
    drop(listen(&socket));
    let pinned = pin(&socket).unwrap();
    assert_eq!(pin(&socket).unwrap(), pinned);
    let script = format!("touch target; mount --bind {} target", pinned.display());
    let sandbox = Sandbox::start(dir.path(), &script, "unshare --user --map-root-user --mount");
    let sockets = std::slice::from_ref(&socket);
    for _ in 0..3 {
        let _listener = listen(&socket);
        // The second pass changes nothing.
        (0..2).for_each(|_| refresh_in(&[sandbox.process()], sockets).unwrap());
        assert!(sandbox.reaches("target") && pinned.exists());
        assert_eq!(sandbox.mounts_at(&dir.path().join("target")).len(), 2);
    }
    drop(sandbox);
    let current = pin(&socket).unwrap();
    refresh_in(&[], sockets).unwrap();
    assert!(!pinned.exists() && current.exists());
}
