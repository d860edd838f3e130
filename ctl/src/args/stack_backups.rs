//! Arguments of the `shoal stack` commands for snapshots and restores.

use crate::output::times::now_ms;
use clap::{Args, builder::NonEmptyStringValueParser};
use jiff::{Timestamp, civil::DateTime, tz::TimeZone};

/// Options of `stack snapshot`.
#[derive(Debug, Args)]
#[command(after_help = "\
The writers on all nodes are frozen together, briefly. No backup policy is needed. A volume that has
one keeps its mode, and one with the policy 'off' is left out.")]
pub struct SnapshotArgs {
    /// Leave out the volumes that cannot be included, instead of failing
    #[arg(long)]
    pub partial: bool,
    /// Stack name or ID
    pub stack: String,
}

/// Options of `stack snapshots`.
#[derive(Debug, Args)]
pub struct SnapshotsArgs {
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
    /// Print only IDs
    #[arg(short, long)]
    pub quiet: bool,
    /// Stack name or ID
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub stack: String,
}

/// Options of `stack restore`.
#[derive(Debug, Args)]
#[command(after_help = "\
The services that use the volumes stop while all of them are switched together. The replaced data is
kept in other volumes, to which --undo returns. Volumes whose node is down are restored on another.

Examples:
  shoal stack restore --at 2h shop
  shoal stack restore --from shop staging")]
pub struct RestoreArgs {
    /// Snapshot ID, or its prefix [default: the newest]
    #[arg(long, value_name = "SNAPSHOT", value_parser = NonEmptyStringValueParser::new())]
    pub snapshot: Option<String>,
    /// Restore the newest snapshot up to this time: an age such as 2h or 3d, a local time such as 2027-01-31T14:00, or RFC 3339
    #[arg(long, value_name = "TIME", conflicts_with = "snapshot")]
    #[arg(value_parser = |text: &str| parse_time(text, now_ms(), &TimeZone::system()))]
    pub at: Option<i64>,
    /// Restore a snapshot of this stack, into the volumes with the same keys
    #[arg(long, value_name = "STACK", value_parser = NonEmptyStringValueParser::new())]
    pub from: Option<String>,
    /// Return to the data that the last restore replaced
    #[arg(long, conflicts_with_all = ["snapshot", "at", "from"])]
    pub undo: bool,
    /// Print which data would return and which services would stop, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Leave the volumes that cannot be restored as they are, instead of failing
    #[arg(long)]
    pub partial: bool,
    /// Stack name or ID
    pub stack: String,
}

fn parse_time(text: &str, now_ms: i64, zone: &TimeZone) -> Result<i64, &'static str> {
    let age = || now_ms.checked_sub(proto::duration::parse_ms(text).ok()?.try_into().ok()?);
    let local = || zone.to_timestamp(text.parse::<DateTime>().ok()?).ok();
    let time = text.parse::<Timestamp>().ok().or_else(local).map(Timestamp::as_millisecond);
    time.or_else(age).ok_or("use an age such as 2h or 3d, or a time such as 2027-01-31T14:00")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_an_age_or_local_unless_it_has_an_offset() {
        let (hour, zone) = (3_600_000, TimeZone::fixed(jiff::tz::offset(2)));
        for (text, hours) in [
            ("2h", Some(98)),
            ("3d", Some(28)),
            ("1970-01-01T05:00", Some(3)),
            ("1970-01-01 05:00", Some(3)),
            ("1970-01-02", Some(22)),
            ("1970-01-01T05:00:00Z", Some(5)),
            ("2", None),
            ("yesterday", None),
            ("", None),
        ] {
            assert_eq!(parse_time(text, 100 * hour, &zone).ok(), hours.map(|it| it * hour), "{text}");
        }
    }
}
