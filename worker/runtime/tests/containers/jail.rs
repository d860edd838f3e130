//! Binaries of the node that run as confined children.

use tokio::{process::Command, task::JoinSet};
use worker_core::oci_spec::jail_seccomp;
use worker_runtime::jail::{Bind, CapabilitySet, Jail};

async fn exit_code(script: &str) -> Option<i32> {
    let jail = Jail {
        hostname: "jail",
        binds: vec![Bind { source: "/bin/busybox".into(), target: "/busybox", is_writable: false }],
        files: vec![("/generated", "x".repeat(1 << 20))],
        capabilities: CapabilitySet::DAC_OVERRIDE,
        seccomp: jail_seccomp(),
    };
    let mut command = Command::new("/busybox");
    command.args(["sh", "-c", script]);
    jail.spawn(command).await.unwrap().child.wait().await.unwrap().code()
}

/// Until its exec, each child has the files that the other jails are writing.
#[tokio::test]
async fn jails_that_start_at_once_all_get_a_read_only_root() {
    let script = "test -s /generated && : >/tmp/file && ! (: >/generated) 2>/dev/null";
    for _ in 0..30 {
        assert_eq!(JoinSet::from_iter((0..32).map(|_| exit_code(script))).join_all().await, [Some(0); 32]);
    }
}
