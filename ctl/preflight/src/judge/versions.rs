//! Explains failed probes by the versions of Linux and nft: an old one needs an upgrade, not a kernel option.
//!
//! Distributions backport features, so a version alone never fails a check.

use crate::check::{Check, State};
use worker_network::{EGRESS_CHECK, NFT_CHECK, is_nft_probe};
use worker_runtime::KERNEL_CHECK;

/// The first version with the netdev egress hook.
const KERNEL_MIN: [u32; 3] = [5, 16, 0];
const KERNEL_REMEDY: &str = "boot Linux 5.16 or newer (on Ubuntu 22.04, install linux-generic-hwe-22.04)";

/// The oldest version that is known to load all of Shoal's tables.
const NFT_MIN: [u32; 3] = [1, 0, 2];
const NFT_REMEDY: &str = "install nftables 1.0.2 or newer, then check again";

/// Amends the results of the container and network probes.
pub fn explain(checks: &mut [Check]) {
    nft(checks);
    kernel(checks);
}

fn nft(checks: &mut [Check]) {
    let has_failed = checks.iter().any(|check| check.state == State::Missing && is_nft_probe(&check.name));
    let Some(nft) = checks.iter_mut().find(|check| check.name == NFT_CHECK) else { return };
    if has_failed && is_older(nft, NFT_MIN) {
        *nft = Check::missing(NFT_CHECK, format!("{} is too old", nft.found), NFT_REMEDY);
    }
    if nft.state == State::Missing {
        for probe in checks.iter_mut().filter(|check| check.state != State::Ok && is_nft_probe(&check.name)) {
            probe.remedy = NFT_REMEDY.into();
        }
    }
}

/// Enterprise kernels backport features without changing their version, so the probe decides.
fn kernel(checks: &mut [Check]) {
    let position = |name: &str| checks.iter().position(|check| check.name == name);
    let (Some(kernel), Some(egress)) = (position(KERNEL_CHECK), position(EGRESS_CHECK)) else { return };
    if !is_older(&checks[kernel], KERNEL_MIN) {
        return;
    }
    let has_nft = position(NFT_CHECK).is_some_and(|nft| checks[nft].state == State::Ok);
    let release = checks[kernel].found.clone();
    checks[kernel] = if checks[egress].state == State::Ok {
        Check::ok(KERNEL_CHECK, format!("{release}, with the egress hook of Linux 5.16"))
    } else if has_nft {
        checks[egress].remedy = KERNEL_REMEDY.into();
        let found = format!(
            "{release} is too old: it lacks the egress hook, which the routing mesh and macvlan need"
        );
        Check::missing(KERNEL_CHECK, found, KERNEL_REMEDY)
    } else {
        let found =
            format!("{release} may lack the egress hook, which cannot be probed without a working nft");
        Check::warning(KERNEL_CHECK, found, NFT_REMEDY)
    };
}

/// Returns whether a passed check reports a version below `minimum`.
fn is_older(check: &Check, minimum: [u32; 3]) -> bool {
    check.state == State::Ok && version(&check.found).is_some_and(|found| found < minimum)
}

/// Parses the first `MAJOR.MINOR[.PATCH]` in a string.
fn version(text: &str) -> Option<[u32; 3]> {
    let dotted = text.split(|c: char| !c.is_ascii_digit() && c != '.').find(|part| !part.is_empty())?;
    let mut numbers = dotted.split('.').map_while(|number| number.parse().ok());
    Some([numbers.next()?, numbers.next()?, numbers.next().unwrap_or(0)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    fn judged(kernel: &str, nft: &str, has_egress: bool) -> [Check; 3] {
        let egress = if has_egress {
            Check::ok(EGRESS_CHECK, "")
        } else {
            Check::missing(EGRESS_CHECK, "", "enable it")
        };
        let mut checks =
            [Check::ok(KERNEL_CHECK, kernel), Check::ok(NFT_CHECK, format!("nftables v{nft}")), egress];
        explain(&mut checks);
        checks
    }

    #[test]
    fn an_old_nft_is_named_and_no_kernel_option_is_blamed() {
        let [_, nft, egress] = judged("6.8.0", "0.9.8", false);
        assert_eq!(nft, Check::missing("nft", "nftables v0.9.8 is too old", NFT_REMEDY));
        assert_eq!(egress.remedy, NFT_REMEDY);
    }

    #[test]
    fn no_version_fails_a_check_without_a_probe() {
        let states = |nft, has_egress| judged("5.14.0", nft, has_egress).map(|check| check.state);
        for nft in ["0.9.8", "1.0.2", "1.0.4"] {
            assert_eq!(states(nft, true), [State::Ok; 3]);
        }
        assert_eq!(states("0.9.8", false), [State::Warning, State::Missing, State::Missing]);
    }

    #[test]
    fn an_old_kernel_passes_only_with_backports() {
        let remedies = |kernel, has_egress| judged(kernel, "1.0.6", has_egress).map(|check| check.remedy);
        assert_eq!(remedies("5.14.0-427.el9.x86_64", true), ["", "", ""]);
        assert_eq!(remedies("5.15.0-91-generic", false), [KERNEL_REMEDY, "", KERNEL_REMEDY]);
        assert_eq!(remedies("5.16-rc1", false), ["", "", "enable it"]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn a_version_is_found_before_any_suffix([a, b, c] in any::<[u32; 3]>(), suffix in "([-+ .].{0,20})?") {
            let text = format!("nftables v{a}.{b}.{c}{suffix}");
            prop_assert_eq!(version(&text), Some([a, b, c]));
        }
    }
}
