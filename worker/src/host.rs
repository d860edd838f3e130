//! The node's host: its current boot, and the command that reboots it.

use proto::wire::HostStatus;
use std::{fs, path::Path, process::Stdio};
use tokio::process::Command;
use tracing::{error, info};

/// The file with which Debian's packages ask for a reboot.
const REBOOT_REQUIRED: &str = "/run/reboot-required";
const KERNEL_BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

pub(crate) struct Host {
    /// Empty if it is unknown.
    boot_id: String,
    reboot_command: Option<String>,
}

impl Host {
    /// Identifies the boot by the kernel's ID, and by a token in the run directory: a node in a container shares the kernel.
    pub fn new(run_dir: &Path, reboot_command: Option<String>) -> Self {
        let token = run_dir.join("boot-token");
        let _ = fs::File::create_new(&token);
        let created = || jiff::Timestamp::try_from(fs::metadata(&token).ok()?.modified().ok()?).ok();
        let boot_id = fs::read_to_string(KERNEL_BOOT_ID).ok().zip(created());
        let boot_id =
            boot_id.map(|(kernel, created)| format!("{}-{}", kernel.trim(), created.as_millisecond()));
        Self {
            reboot_command: reboot_command.filter(|_| boot_id.is_some()),
            boot_id: boot_id.unwrap_or_default(),
        }
    }

    pub fn status(&self) -> HostStatus {
        let can_reboot = self.reboot_command.is_some();
        let needs_reboot = can_reboot && Path::new(REBOOT_REQUIRED).exists();
        HostStatus { boot_id: self.boot_id.clone(), can_reboot, needs_reboot }
    }

    /// Starts the reboot command, if there is one and `boot_id` is the current boot.
    pub fn reboot(&self, boot_id: &str) {
        let Some(command) = self.reboot_command.clone().filter(|_| boot_id == self.boot_id) else { return };
        info!(command, "rebooting the host at the leader's order");
        tokio::spawn(async move {
            match Command::new("/bin/sh")
                .args(["-c", &command])
                .env_remove("NOTIFY_SOCKET")
                .stdin(Stdio::null())
                .status()
                .await
            {
                Ok(status) if status.success() => {}
                Ok(status) => error!(command, %status, "the reboot command failed"),
                Err(error) => error!(command, %error, "cannot run the reboot command"),
            }
        });
    }
}
