//! Faults put in on purpose, by which the tests that have to find such faults are tried. Release builds have none.

/// Names the fault in a daemon's environment.
const VARIABLE: &str = "SHOAL_SABOTAGE";

/// What can be broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sabotage {
    /// Writes are acknowledged before they are on the disk: `unsynced-writes`.
    UnsyncedWrites,
    /// Managers answer reads without asking the others whether they still lead: `stale-reads`.
    StaleReads,
    /// A leader whose process was started anew leads on, though it may have lost entries that others have: `resumed-lead`.
    ResumedLead,
    /// A leader carries out and tells what only others have on their disks yet: `early-commits`.
    EarlyCommits,
    /// A manager whose disk was set back to an older copy votes as if nothing had happened: `forgotten-promises`.
    ForgottenPromises,
}

impl Sabotage {
    /// Whether this process was started with it.
    pub fn is_on(self) -> bool {
        let name = match self {
            Self::UnsyncedWrites => "unsynced-writes",
            Self::StaleReads => "stale-reads",
            Self::ResumedLead => "resumed-lead",
            Self::EarlyCommits => "early-commits",
            Self::ForgottenPromises => "forgotten-promises",
        };
        cfg!(debug_assertions) && std::env::var_os(VARIABLE).is_some_and(|value| value == name)
    }
}
