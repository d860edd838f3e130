//! The address families in which the host drops forwarded traffic that is not Shoal's.

use super::names::LINK_GROUP;

/// The address families for which only Shoal enabled forwarding, so that foreign traffic is dropped.
///
/// The uplink's link group mirrors it ([`LINK_GROUP`] plus two bits). Older versions have no other record: the group carries
/// the guard through an upgrade and a rollback.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Guard {
    /// Foreign IPv4 traffic is dropped.
    pub ipv4: bool,
    /// Foreign IPv6 traffic is dropped.
    pub ipv6: bool,
}

impl Guard {
    /// Returns the link group that records this guard.
    pub fn link_group(self) -> u32 {
        LINK_GROUP + u32::from(self.ipv4) + 2 * u32::from(self.ipv6)
    }

    /// Renders the link groups of all uplinks and bridges as an nftables range.
    pub(crate) fn link_groups() -> String {
        format!("{LINK_GROUP}-{}", Self { ipv4: true, ipv6: true }.link_group())
    }

    /// Returns the guard a link group records; `None` when the link is no daemon's uplink.
    pub fn of_link_group(group: u32) -> Option<Self> {
        let bits = group.checked_sub(LINK_GROUP).filter(|bits| *bits < 4)?;
        Some(Self { ipv4: bits & 1 != 0, ipv6: bits & 2 != 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guard_is_read_back_from_the_link_group_it_is_written_to() {
        for bits in 0..4 {
            let guard = Guard { ipv4: bits & 1 != 0, ipv6: bits & 2 != 0 };
            assert_eq!(Guard::of_link_group(guard.link_group()), Some(guard));
        }
        assert_eq!(Guard::of_link_group(0), None);
        assert_eq!(Guard::of_link_group(LINK_GROUP + 4), None);
    }
}
