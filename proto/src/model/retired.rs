//! Retired copies: the former data of a volume, kept on its node under a derived name. The names are a stored format.

use super::{Timestamp, host_path::storage_name};
use std::time::Duration;

/// How long a copy that expires is kept.
pub const RETENTION: Duration = Duration::from_secs(48 * 3600);

/// Why a copy was retired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The volume was removed.
    Removed,
    /// A restore replaced its data, or its slot started on another node.
    Replaced,
    /// The volume moved to another node.
    Moved,
    /// The volume was restored on another node, and this copy may have later writes.
    Diverged,
    /// A move or restore to this node failed during its switch.
    Aborted,
}

impl Reason {
    const ALL: [Self; 5] = [Self::Removed, Self::Replaced, Self::Moved, Self::Diverged, Self::Aborted];

    fn word(self) -> &'static str {
        match self {
            Self::Removed => "removed",
            Self::Replaced => "replaced",
            Self::Moved => "moved",
            Self::Diverged => "diverged",
            Self::Aborted => "aborted",
        }
    }

    /// Returns whether such a copy is deleted after [`RETENTION`].
    pub fn expires(self) -> bool {
        matches!(self, Self::Removed | Self::Replaced | Self::Moved)
    }

    /// Returns the name of a copy that is retired for this reason, such as `db.moved-20260131-235959-123`. The time is in UTC.
    pub fn name(self, volume: &str, at: Timestamp) -> String {
        let time = jiff::Timestamp::from_millisecond(at.0).unwrap_or(jiff::Timestamp::UNIX_EPOCH);
        let (volume, millis) = (storage_name(volume), at.0.rem_euclid(1000));
        format!("{volume}.{}-{}-{millis:03}", self.word(), time.strftime("%Y%m%d-%H%M%S"))
    }
}

/// The parts of a retired copy's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retired<'a> {
    /// The [`storage_name`] of its volume.
    pub volume: &'a str,
    /// Why it was retired.
    pub reason: Reason,
    /// When, as text that sorts by time.
    pub time: &'a str,
}

impl<'a> Retired<'a> {
    /// Returns `None` for the name of any other volume.
    pub fn parse(name: &'a str) -> Option<Self> {
        let (volume, suffix) = name.rsplit_once('.').filter(|_| !name.starts_with('/'))?;
        let (word, time) = suffix.split_once('-')?;
        let reason = Reason::ALL.into_iter().find(|it| it.word() == word)?;
        let digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit()).then_some(part.len());
        time.split('-').map(digits).eq([8, 6, 3].map(Some)).then_some(Self { volume, reason, time })
    }

    /// Returns when it was retired, to the second.
    pub fn retired_at(self) -> Option<Timestamp> {
        let time = jiff::civil::DateTime::strptime("%Y%m%d-%H%M%S", self.time.rsplit_once('-')?.0).ok()?;
        Some(Timestamp(jiff::tz::Offset::UTC.to_timestamp(time).ok()?.as_millisecond()))
    }

    /// Returns whether it is a copy of a volume or host path.
    pub fn is_of(self, volume: &str) -> bool {
        self.volume == storage_name(volume)
    }
}

/// Returns whether a name is that of a retired copy.
pub fn is_retired(name: &str) -> bool {
    Retired::parse(name).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn names_are_stable() {
        assert_eq!(Reason::Moved.name("db", Timestamp(1_769_903_999_123)), "db.moved-20260131-235959-123");
        for other in ["db", "db.moved-2026", "db.copy-20260131-235959-123", "/db.moved-20260131-235959-123"] {
            assert!(!is_retired(other), "{other}");
        }
    }

    proptest! {
        #![proptest_config(crate::testing::seeded())]

        #[test]
        fn a_name_has_its_volume_and_reason(volume in "/?[a-z][a-z.0-9-]{0,9}", reason in 0..5usize, at in 0..1i64 << 45) {
            let name = Reason::ALL[reason].name(&volume, Timestamp(at));
            let parsed = Retired::parse(&name).unwrap();
            prop_assert!(parsed.is_of(&volume) && parsed.reason == Reason::ALL[reason]);
            prop_assert_eq!(parsed.retired_at(), Some(Timestamp(at - at % 1000)));
        }
    }
}
