//! Time zones, whose data is in the program: all managers know the same ones, whatever their machines have.

use super::super::Timestamp;
use croner::{CivilDate, CivilDateTime, CivilTime, CronDateTime, CronError, Resolution, Weekday};
use jiff::{
    SignedDuration, ZonedDateTime, civil,
    tz::{AmbiguousOffset, TimeZone, TimeZoneDatabase},
};
use serde::{Deserialize, Serialize};
use std::{cmp::Ordering, fmt, str::FromStr, sync::LazyLock};

static ZONES: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);

/// The IANA name of a time zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ZoneName(String);

/// Says that there is no time zone of a name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a time zone: use an IANA name, such as Europe/Berlin, America/New_York or UTC")]
pub struct ZoneNameError(String);

impl ZoneName {
    /// What clocks there show at a time. Those of a zone that this program does not know, as a newer one named it, show UTC.
    pub(super) fn at(&self, Timestamp(millis): Timestamp) -> Option<Clock> {
        let zone = ZONES.get(&self.0).unwrap_or(TimeZone::UTC);
        let second = jiff::Timestamp::from_second(millis.div_euclid(1000)).ok()?;
        Some(Clock(second.to_zoned_datetime(zone)))
    }
}

impl Default for ZoneName {
    fn default() -> Self {
        Self("UTC".to_owned())
    }
}

impl FromStr for ZoneName {
    type Err = ZoneNameError;

    fn from_str(text: &str) -> Result<Self, ZoneNameError> {
        match ZONES.get(text) {
            Ok(zone) => Ok(Self(zone.iana_name().unwrap_or(text).to_owned())),
            Err(_) => Err(ZoneNameError(text.to_owned())),
        }
    }
}

impl fmt::Display for ZoneName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// What the clocks of a zone show at some time, to the second.
#[derive(Debug, Clone, Default)]
pub(super) struct Clock(ZonedDateTime);

impl Clock {
    /// The seconds since 1970.
    pub fn second(&self) -> i64 {
        self.0.timestamp().as_second()
    }
}

/// The time at which clocks show this.
pub(super) fn timestamp(Clock(zoned): Clock) -> Timestamp {
    Timestamp(zoned.timestamp().as_millisecond())
}

impl CronDateTime for Clock {
    fn to_civil(&self) -> CivilDateTime {
        let part = |number: i8| u32::from(number.unsigned_abs());
        let shown = self.0.datetime();
        let date =
            CivilDate::from_parts_unchecked(shown.year().into(), part(shown.month()), part(shown.day()));
        let time =
            CivilTime::from_parts_unchecked(part(shown.hour()), part(shown.minute()), part(shown.second()));
        CivilDateTime::new(date, time)
    }

    fn civil_weekday(&self) -> Weekday {
        Weekday::from_days_from_sunday(self.0.weekday().to_sunday_zero_offset().unsigned_abs().into())
    }

    fn resolve_civil(&self, shown: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let part = |number: u32| i8::try_from(number).map_err(|_| CronError::InvalidDate);
        let year = i16::try_from(shown.year()).map_err(|_| CronError::InvalidDate)?;
        let (month, day) = (part(shown.month())?, part(shown.day())?);
        let (hour, minute, second) = (part(shown.hour())?, part(shown.minute())?, part(shown.second())?);
        let shown = civil::DateTime::new(year, month, day, hour, minute, second, 0);
        let meant =
            self.0.time_zone().to_ambiguous_zoned_datetime(shown.map_err(|_| CronError::InvalidDate)?);
        let clock =
            |zoned: Result<ZonedDateTime, jiff::Error>| zoned.map(Clock).map_err(|_| CronError::InvalidTime);
        Ok(match meant.offset() {
            AmbiguousOffset::Unambiguous { .. } => Resolution::Single(clock(meant.unambiguous())?),
            AmbiguousOffset::Fold { .. } => {
                Resolution::Ambiguous(clock(meant.clone().earlier())?, clock(meant.later())?)
            }
            AmbiguousOffset::Gap { .. } => Resolution::Gap,
        })
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        self.0.checked_add(SignedDuration::from_secs(seconds)).ok().map(Clock)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.timestamp().cmp(&other.0.timestamp())
    }
}
