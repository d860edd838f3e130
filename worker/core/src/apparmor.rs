//! The AppArmor profile of containers that ask for no other, and when a node loads it.
//!
//! It is a second fence behind the capabilities and the filter of system calls. A container may do with its files, its
//! network and its own processes what it likes; what stands in the way are the kernel's files by which the node is steered,
//! and mounts.

/// The name of the profile.
pub const DEFAULT_PROFILE: &str = "shoal-default";

const MOUNT_SECURITYFS: &str = "mount securityfs at /sys/kernel/security";
const INSTALL_PARSER: &str = "install the package that provides apparmor_parser";

/// What a node says about AppArmor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seen<'a> {
    /// The kernel module's parameter `enabled`; empty without the module.
    pub enabled: &'a str,
    /// The profiles that are loaded, a line each: `NAME (MODE)`.
    pub profiles: &'a str,
    /// Whether there is a program that loads profiles.
    pub has_parser: bool,
    /// Whether securityfs, through which profiles are loaded, is mounted. Containers and LXC guests often lack it.
    pub has_securityfs: bool,
}

/// What follows for the containers of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plan {
    /// They run without: the kernel runs no AppArmor.
    Without,
    /// They run without a profile, because it cannot be loaded. Contains the remedy.
    Unloadable(&'static str),
    /// The profile has to be loaded first.
    Load,
    /// They run under it.
    Ready,
}

/// Decides what to do before a container is started.
pub fn plan(seen: Seen) -> Plan {
    let is_loaded = || {
        seen.profiles
            .lines()
            .any(|line| line.rsplit_once(" (").is_some_and(|(name, _)| name == DEFAULT_PROFILE))
    };
    match seen {
        Seen { enabled, .. } if !enabled.starts_with('Y') => Plan::Without,
        _ if is_loaded() => Plan::Ready,
        Seen { has_securityfs: false, .. } => Plan::Unloadable(MOUNT_SECURITYFS),
        Seen { has_parser: false, .. } => Plan::Unloadable(INSTALL_PARSER),
        _ => Plan::Load,
    }
}

/// Renders the profile. The daemon, which runs under the label `daemon`, and unconfined host processes may signal
/// containers. Deny rules take precedence over allow rules.
///
/// `has_abi` is whether the node has the policy ABI file `abi/3.0`. Without a declared ABI, `network` does not cover Unix
/// sockets on some kernels.
pub fn profile(daemon: &str, has_abi: bool) -> String {
    let abi = if has_abi { "abi <abi/3.0>,\n\n" } else { "" };
    // As `/proc/self/attr/current` has it: a label may have its mode behind it.
    let daemon = daemon.trim_matches(|c: char| c.is_whitespace() || c == '\0');
    let daemon = daemon.rsplit_once(" (").map_or(daemon, |(name, _)| name);
    let daemon = match daemon {
        "" | "unconfined" => String::new(),
        name => format!("  signal receive peer=\"{}\",\n", name.replace(['"', '\\', '\n'], "?")),
    };
    format!(
        "\
{abi}profile {DEFAULT_PROFILE} flags=(attach_disconnected, mediate_deleted) {{
  capability,
  file,
  network,
  umount,
  deny mount,

  signal receive peer=unconfined,
{daemon}  signal (send, receive) peer={DEFAULT_PROFILE},
  ptrace (trace, read, tracedby, readby) peer={DEFAULT_PROFILE},

  # Of /proc only processes may be written to, and the settings of shared memory.
  deny /proc/* w,
  deny /proc/[^1-9s]*/** w,
  deny /proc/s[^y]*/** w,
  deny /proc/sys/[^k]** w,
  deny /proc/sys/kernel/[^s]** w,
  deny /proc/sys/kernel/s[^h]** w,
  deny /proc/sys/kernel/sh[^m]** w,
  deny /proc/kcore rwklx,
  deny /proc/sysrq-trigger rwklx,

  # Of /sys only cgroups.
  deny /sys/[^f]*/** wklx,
  deny /sys/f[^s]*/** wklx,
  deny /sys/fs/[^c]*/** wklx,
  deny /sys/fs/c[^g]*/** wklx,
  deny /sys/firmware/** rwklx,
  deny /sys/kernel/security/** rwklx,
}}
"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_profile_is_loaded_where_the_kernel_has_a_use_for_it() {
        let seen = Seen {
            enabled: "Y\n",
            profiles: "/usr/bin/man (enforce)\n",
            has_parser: true,
            has_securityfs: true,
        };
        let loaded = "/usr/bin/man (enforce)\nshoal-default (enforce)\n";
        assert_eq!(plan(seen), Plan::Load);
        assert_eq!(plan(Seen { profiles: "shoal-default-2 (enforce)\n", ..seen }), Plan::Load);
        assert_eq!(plan(Seen { profiles: loaded, has_parser: false, ..seen }), Plan::Ready);
        assert_eq!(plan(Seen { has_parser: false, ..seen }), Plan::Unloadable(INSTALL_PARSER));
        assert_eq!(
            plan(Seen { profiles: "", has_securityfs: false, ..seen }),
            Plan::Unloadable(MOUNT_SECURITYFS)
        );
        for enabled in ["N\n", ""] {
            assert_eq!(plan(Seen { enabled, profiles: loaded, ..seen }), Plan::Without);
        }
    }

    #[test]
    fn the_profile_declares_the_abi_only_if_the_node_has_it() {
        assert!(profile("", true).starts_with("abi <abi/3.0>,\n\nprofile shoal-default "));
        assert!(profile("", false).starts_with("profile shoal-default "));
    }

    #[test]
    fn a_daemon_that_is_confined_itself_may_still_end_containers() {
        assert!(!profile("unconfined\n", false).contains("peer=\""));
        assert!(
            profile("/usr/bin/shoal (enforce)\n", false)
                .contains("  signal receive peer=\"/usr/bin/shoal\",\n")
        );
        let hostile = profile("a\"b\n}", false);
        assert!(hostile.contains("peer=\"a?b?}\","), "{hostile}");
    }
}
