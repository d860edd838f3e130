//! Root, and what was tried for containers and networks, in the words of this crate.

use crate::{check::Check, facts::Privilege};
use worker_network::{Outcome, WIREGUARD_CHECK};
use worker_runtime::MEMORY_CGROUP_CHECK;

/// Requires root on the host, without which most probes are skipped.
pub fn root(privilege: Privilege) -> Check {
    match privilege {
        Privilege::Root => Check::ok("root", "yes"),
        Privilege::User => Check::missing(
            "root",
            "no; skipped the checks that need root: cgroups, namespaces, mounts, interfaces and firewall rules",
            "run this again with sudo; the daemon needs root too",
        ),
        Privilege::UserNamespace => Check::missing(
            "root",
            "this is a user namespace, such as an unprivileged LXC guest, where Linux permits no cgroup device filter; \
             skipped the container and network checks",
            "run Shoal in a virtual machine or on the host itself",
        ),
    }
}

/// Judges a container feature. Only the memory controller is optional.
pub fn container(tried: &worker_runtime::Check) -> Check {
    if tried.ok {
        Check::ok(tried.name, &tried.detail)
    } else if tried.name == MEMORY_CGROUP_CHECK {
        Check::warning(tried.name, &tried.detail, tried.remedy)
    } else {
        Check::missing(tried.name, &tried.detail, tried.remedy)
    }
}

/// Judges a network feature. WireGuard is optional unless the cluster is encrypted.
pub fn network(tried: &worker_network::Check, is_encrypted: bool) -> Check {
    match &tried.outcome {
        Outcome::Works(detail) if detail.is_empty() => Check::ok(tried.name, "works"),
        Outcome::Works(detail) => Check::ok(tried.name, detail),
        Outcome::Missing(problem) => Check::missing(tried.name, problem, tried.remedy),
        Outcome::Spare(problem) if is_encrypted && tried.name == WIREGUARD_CHECK => {
            Check::missing(tried.name, problem, tried.remedy)
        }
        Outcome::Spare(problem) => Check::warning(tried.name, problem, tried.remedy),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::State;

    #[test]
    fn without_root_a_machine_is_no_node() {
        for uid_map in [None, Some("         0          0 4294967295\n")] {
            assert_eq!(root(Privilege::of(true, uid_map)).state, State::Ok);
            assert_eq!(root(Privilege::of(false, uid_map)).state, State::Missing);
        }
    }

    #[test]
    fn a_user_namespace_is_named_as_the_cause() {
        for uid_map in ["0 100000 65536\n", "0 0 1\n", ""] {
            let check = root(Privilege::of(true, Some(uid_map)));
            assert!(check.state == State::Missing && check.found.contains("unprivileged LXC"), "{check:?}");
        }
    }

    #[test]
    fn a_missing_memory_controller_is_only_a_warning() {
        let tried =
            worker_runtime::Check { name: MEMORY_CGROUP_CHECK, ok: false, detail: String::new(), remedy: "" };
        assert_eq!(container(&tried).state, State::Warning);
    }

    #[test]
    fn what_the_parts_found_is_passed_on_and_a_remedy_only_with_a_problem() {
        let overlay =
            |ok| worker_runtime::Check { name: "overlayfs", ok, detail: "it".into(), remedy: "load it" };
        assert_eq!(container(&overlay(true)), Check::ok("overlayfs", "it"));
        assert_eq!(container(&overlay(false)), Check::missing("overlayfs", "it", "load it"));
        let veth = |outcome| worker_network::Check { name: "veth", outcome, remedy: "enable it" };
        assert_eq!(network(&veth(Outcome::Works(String::new())), false), Check::ok("veth", "works"));
        let missing = network(&veth(Outcome::Missing("unknown kind".into())), true);
        assert_eq!(missing, Check::missing("veth", "unknown kind", "enable it"));
        let spare = network(&veth(Outcome::Spare("unknown kind".into())), true);
        assert_eq!(spare, Check::warning("veth", "unknown kind", "enable it"));
    }

    #[test]
    fn wireguard_is_required_only_in_an_encrypted_cluster() {
        let outcome = Outcome::Spare("no module".into());
        let tried = worker_network::Check { name: WIREGUARD_CHECK, outcome, remedy: "load it" };
        assert_eq!(
            [network(&tried, false).state, network(&tried, true).state],
            [State::Warning, State::Missing]
        );
    }
}
