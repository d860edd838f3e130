//! Backup policies of volumes, and the bucket that receives their snapshots.

use super::{
    Timestamp,
    schedule::{CronExpression, CronExpressionError, Schedule},
};
use crate::duration::{self, DurationError};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr, time::Duration};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long snapshots are kept by default.
pub const DEFAULT_KEEP: Duration = DAY.saturating_mul(30);
/// The default number of other nodes that store a snapshot.
pub const DEFAULT_COPIES: u32 = 2;
/// The default limit of a freeze.
pub const DEFAULT_MAX_PAUSE: Duration = Duration::from_secs(5);
/// The changes during a longer live pass would have to be copied during the pause, so that pass is repeated.
pub const TARGET_PAUSE: Duration = Duration::from_secs(1);
/// The limit of those passes.
pub const LIVE_PASSES_MAX: usize = 3;
/// Snapshots are listed in the replicated state, so their number is bounded.
const KEEP_MAX: Duration = DAY.saturating_mul(3650);
const COPIES_MAX: u32 = 8;
const PAUSE_MAX: Duration = Duration::from_secs(3600);
const TEXT_BYTES_MAX: usize = 16 * 1024;
/// How many intervals of a schedule are compared with `keep`. That covers a year of months.
const INTERVALS_CHECKED: usize = 12;
/// 2024-01-01. A fixed start makes the result of that comparison independent of the clock.
const INTERVALS_START: Timestamp = Timestamp(1_704_067_200_000);

/// When and how a volume is backed up. The default has no schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPolicy {
    /// The schedule; `None` is `off`, which overrides the cluster's default.
    pub cron: Option<CronExpression>,
    /// How long snapshots are kept.
    pub keep: Duration,
    /// How many other nodes store each snapshot; `None` is [`DEFAULT_COPIES`].
    pub copies: Option<u32>,
    /// How a consistent copy is taken.
    pub mode: BackupMode,
    /// The limit of a freeze.
    pub max_pause: Duration,
    /// The command whose output is stored in [`BackupMode::Dump`].
    pub command: Vec<String>,
    /// The command that runs in the task before the copy.
    pub before: Vec<String>,
    /// The command that runs in the task after the copy.
    pub after: Vec<String>,
    /// The service whose task runs the commands; `None` is the only one that writes to the volume.
    pub service: Option<String>,
}

/// How a snapshot reads a volume that is in use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupMode {
    /// Briefly freezes the containers that write to it.
    #[default]
    Freeze,
    /// Reads the files while they change.
    Live,
    /// Stops the tasks that mount it.
    Stop,
    /// Stores the output of a command.
    Dump,
}

/// Why a policy is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackupPolicyError {
    /// The schedule is invalid.
    #[error(transparent)]
    Cron(#[from] CronExpressionError),
    /// A duration is invalid.
    #[error(transparent)]
    Duration(#[from] DurationError),
    /// The mode is unknown.
    #[error("unknown backup mode `{0}`: use freeze, live, stop or dump")]
    Mode(String),
    /// An option is unknown or repeated.
    #[error("unknown or repeated backup option `{0}`: use keep=, copies=, mode=, max-pause= or service=")]
    Option(String),
    /// `keep` is out of range.
    #[error("`keep` must be greater than 0 and at most {}", span(KEEP_MAX))]
    Keep,
    /// `keep` would expire each snapshot before the next one is taken.
    #[error(
        "`keep` of {} is shorter than the schedule's interval of {}: raise it; `m` means minutes, so six months are 180d",
        span(*.keep),
        span(*.interval)
    )]
    KeepBelowInterval {
        /// The policy's value.
        keep: Duration,
        /// The shortest time between two scheduled snapshots.
        interval: Duration,
    },
    /// `copies` is out of range.
    #[error("`copies` must be a number from 0 to {COPIES_MAX}")]
    Copies,
    /// `max_pause` is out of range.
    #[error("the maximum pause must be greater than 0 and at most {}", span(PAUSE_MAX))]
    Pause,
    /// `max_pause` would have no effect.
    #[error("the maximum pause applies only to mode freeze: remove it, or change the mode")]
    UnusedPause,
    /// A dump has no command.
    #[error("mode dump needs a command: set `command` in x-backup, or --backup-command")]
    MissingCommand,
    /// `command` would have no effect.
    #[error("a backup command applies only to mode dump: set that mode, or use `before` or `after`")]
    UnusedCommand,
    /// `service` would have no effect.
    #[error("`service` selects the task that runs the backup's commands, and there are none: remove it")]
    UnusedService,
    /// The texts are too long, or cannot be arguments.
    #[error(
        "the schedule and commands of a backup must fit in {TEXT_BYTES_MAX} bytes, without NUL characters"
    )]
    Text,
}

impl Default for BackupPolicy {
    fn default() -> Self {
        Self {
            cron: None,
            keep: DEFAULT_KEEP,
            copies: None,
            mode: BackupMode::default(),
            max_pause: DEFAULT_MAX_PAUSE,
            command: Vec::new(),
            before: Vec::new(),
            after: Vec::new(),
            service: None,
        }
    }
}

impl BackupPolicy {
    /// Checks a complete policy. Parsing the flag form checks less, because commands come from other flags.
    pub fn validate(&self) -> Result<(), BackupPolicyError> {
        self.check_options()?;
        let cron = self.cron.as_ref().map(ToString::to_string);
        let texts =
            || self.command.iter().chain(&self.before).chain(&self.after).chain(&self.service).chain(&cron);
        if texts().map(|text| text.len() + 1).sum::<usize>() > TEXT_BYTES_MAX
            || texts().any(|text| text.contains('\0'))
        {
            return Err(BackupPolicyError::Text);
        }
        match (self.mode == BackupMode::Dump, self.command.is_empty()) {
            (true, true) => Err(BackupPolicyError::MissingCommand),
            (false, false) => Err(BackupPolicyError::UnusedCommand),
            _ if self.service.is_some() && !self.has_commands() => Err(BackupPolicyError::UnusedService),
            _ => Ok(()),
        }
    }

    fn check_options(&self) -> Result<(), BackupPolicyError> {
        if self.keep.is_zero() || self.keep > KEEP_MAX {
            Err(BackupPolicyError::Keep)
        } else if self.copies > Some(COPIES_MAX) {
            Err(BackupPolicyError::Copies)
        } else if self.max_pause.is_zero() || self.max_pause > PAUSE_MAX {
            Err(BackupPolicyError::Pause)
        } else if self.max_pause != DEFAULT_MAX_PAUSE && self.mode != BackupMode::Freeze {
            Err(BackupPolicyError::UnusedPause)
        } else {
            Ok(())
        }
    }

    /// Rejects a `keep` below every interval of the schedule, unless it is the default. [`Self::validate`] accepts it, because
    /// earlier versions stored such policies.
    pub fn check_keep(&self) -> Result<(), BackupPolicyError> {
        let Some(mut previous) = self.next(INTERVALS_START).filter(|_| self.keep != DEFAULT_KEEP) else {
            return Ok(());
        };
        let mut intervals = Vec::new();
        while intervals.len() < INTERVALS_CHECKED
            && let Some(next) = self.next(previous)
        {
            if next.since(previous) <= self.keep {
                return Ok(());
            }
            intervals.push(next.since(previous));
            previous = next;
        }
        let shortest = intervals.into_iter().min();
        shortest.map_or(Ok(()), |interval| {
            Err(BackupPolicyError::KeepBelowInterval { keep: self.keep, interval })
        })
    }

    /// Returns whether it runs any command in a task.
    pub fn has_commands(&self) -> bool {
        !(self.command.is_empty() && self.before.is_empty() && self.after.is_empty())
    }

    /// Returns the first scheduled time after `after`.
    pub fn next(&self, after: Timestamp) -> Option<Timestamp> {
        let cron = self.cron.clone()?;
        let zone = cron.zone().unwrap_or_default();
        Schedule { zone, ..Schedule::at(cron) }.next(after)
    }

    /// Parses a cron expression, or `off`.
    pub fn parse_cron(text: &str) -> Result<Option<CronExpression>, BackupPolicyError> {
        Ok(if text.trim() == "off" { None } else { Some(text.parse()?) })
    }

    /// Returns the cron expression, or `off`.
    pub fn cron_text(&self) -> String {
        self.cron.as_ref().map_or_else(|| "off".to_owned(), ToString::to_string)
    }
}

impl FromStr for BackupPolicy {
    type Err = BackupPolicyError;

    /// Parses `CRON|off[,keep=7d][,copies=N][,mode=M][,max-pause=5s][,service=S]`.
    fn from_str(text: &str) -> Result<Self, BackupPolicyError> {
        // A cron expression may contain commas, and start with `TZ=`.
        let parts: Vec<&str> = text.split(',').collect();
        let (cron, options) =
            parts.split_at(1 + parts[1..].iter().take_while(|part| !part.contains('=')).count());
        let mut policy = Self { cron: Self::parse_cron(&cron.join(","))?, ..Self::default() };
        let mut seen = Vec::new();
        for option in options {
            let invalid = || BackupPolicyError::Option((*option).to_owned());
            let (key, value) = option.trim().split_once('=').ok_or_else(invalid)?;
            match key {
                _ if seen.contains(&key) => return Err(invalid()),
                "keep" => policy.keep = Duration::from_millis(duration::parse_ms(value)?),
                "copies" => policy.copies = Some(value.parse().map_err(|_| BackupPolicyError::Copies)?),
                "mode" => policy.mode = value.parse()?,
                "max-pause" => policy.max_pause = Duration::from_millis(duration::parse_ms(value)?),
                "service" if !value.is_empty() => policy.service = Some(value.to_owned()),
                _ => return Err(invalid()),
            }
            seen.push(key);
        }
        policy.check_options()?;
        Ok(policy)
    }
}

impl fmt::Display for BackupPolicy {
    /// Writes the flag form, without defaults and commands.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            Some(self.cron_text()),
            (self.keep != DEFAULT_KEEP).then(|| format!("keep={}", span(self.keep))),
            self.copies.map(|copies| format!("copies={copies}")),
            (self.mode != BackupMode::Freeze).then(|| format!("mode={}", self.mode)),
            (self.max_pause != DEFAULT_MAX_PAUSE).then(|| format!("max-pause={}", span(self.max_pause))),
            self.service.as_ref().map(|service| format!("service={service}")),
        ];
        f.write_str(&parts.into_iter().flatten().collect::<Vec<_>>().join(","))
    }
}

/// Formats a duration in the largest unit that divides it.
fn span(duration: Duration) -> String {
    let ms = duration.as_millis();
    let units: [(u128, &str); 4] = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
    let (size, unit) = units.into_iter().find(|&(size, _)| ms.is_multiple_of(size)).unwrap_or((1, "ms"));
    format!("{}{unit}", ms / size)
}

impl BackupMode {
    /// Returns the name that users write.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Freeze => "freeze",
            Self::Live => "live",
            Self::Stop => "stop",
            Self::Dump => "dump",
        }
    }
}

impl FromStr for BackupMode {
    type Err = BackupPolicyError;

    fn from_str(text: &str) -> Result<Self, BackupPolicyError> {
        let mut modes = [Self::Freeze, Self::Live, Self::Stop, Self::Dump].into_iter();
        modes.find(|mode| mode.as_str() == text).ok_or_else(|| BackupPolicyError::Mode(text.to_owned()))
    }
}

impl fmt::Display for BackupMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An S3-compatible bucket, with its credentials.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupTarget {
    /// `s3:https://HOST/BUCKET[/PREFIX]`, without a trailing slash.
    pub url: String,
    /// The access key ID.
    pub access_key: String,
    /// The secret access key.
    pub secret_key: String,
    /// The region; empty if it is detected.
    pub region: String,
    /// The certificates that are trusted in place of the system's roots; empty for those.
    pub ca_pem: String,
    /// About how much of the volumes' data is downloaded each day to check it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verify_limit_bytes: Option<u64>,
}

/// Why a bucket's settings are invalid. No variant shows a value, which may contain credentials.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackupTargetError {
    /// The URL is malformed.
    #[error("invalid bucket URL: expected s3:https://HOST/BUCKET[/PREFIX], without credentials or a query")]
    Url,
    /// A key or the region is malformed.
    #[error("the bucket's {0} must be one line of 1 to {FIELD_BYTES_MAX} bytes")]
    Field(&'static str),
    /// The CA file is malformed.
    #[error("the bucket's CA file must contain PEM certificates, and at most {CA_BYTES_MAX} bytes")]
    Ca,
}

const FIELD_BYTES_MAX: usize = 1024;
const CA_BYTES_MAX: usize = 64 * 1024;

impl BackupTarget {
    /// Checks the form of the settings.
    pub fn validate(&self) -> Result<(), BackupTargetError> {
        let is_line =
            |text: &str| (1..=FIELD_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control);
        let is_segment =
            |part: &str| !matches!(part, "" | "." | "..") && !part.contains(['@', '?', '#', ' ', '%', '\\']);
        let path = self.url.strip_prefix("s3:https://").or_else(|| self.url.strip_prefix("s3:http://"));
        if !path.is_some_and(|path| is_line(path) && path.contains('/') && path.split('/').all(is_segment)) {
            return Err(BackupTargetError::Url);
        }
        let region = (!self.region.is_empty()).then_some(("region", &self.region));
        let mut fields =
            [("access key", &self.access_key), ("secret key", &self.secret_key)].into_iter().chain(region);
        if let Some((name, _)) = fields.find(|(_, value)| !is_line(value)) {
            return Err(BackupTargetError::Field(name));
        }
        let is_pem = self.ca_pem.len() <= CA_BYTES_MAX && self.ca_pem.contains("-----BEGIN CERTIFICATE-----");
        if self.ca_pem.is_empty() || is_pem { Ok(()) } else { Err(BackupTargetError::Ca) }
    }
}

impl fmt::Debug for BackupTarget {
    /// Omits the credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupTarget").field("url", &self.url).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire;

    #[test]
    fn a_policy_survives_its_flag_form_and_the_wire() {
        for text in ["off", "@hourly,copies=0,mode=live", "TZ=UTC 0,30 1,13 * * *,keep=7d,max-pause=1500ms"] {
            let policy: BackupPolicy = text.parse().unwrap();
            assert_eq!(policy.to_string(), text);
            assert_eq!(BackupPolicy::try_from(wire::BackupPolicy::from(&policy)), Ok(policy));
        }
    }

    #[test]
    fn invalid_and_ineffective_options_are_rejected() {
        for (options, error) in [
            ("keep=0", BackupPolicyError::Keep),
            ("copies=9", BackupPolicyError::Copies),
            ("max-pause=2h", BackupPolicyError::Pause),
            ("keep=1d,keep=2d", BackupPolicyError::Option("keep=2d".into())),
            ("mode=hot", BackupPolicyError::Mode("hot".into())),
            ("mode=dump", BackupPolicyError::MissingCommand),
            ("mode=live,max-pause=1s", BackupPolicyError::UnusedPause),
            ("service=db", BackupPolicyError::UnusedService),
        ] {
            let policy = format!("@daily,{options}").parse::<BackupPolicy>();
            assert_eq!(policy.and_then(|policy| policy.validate()), Err(error));
        }
    }

    #[test]
    fn keep_must_reach_the_shortest_interval() {
        let check = |text: &str| text.parse::<BackupPolicy>().unwrap().check_keep();
        for text in [
            "@daily,keep=1d",
            "@every 5m,keep=6m",
            "0 2 * * 1-5,keep=1d",
            "@monthly,keep=29d",
            "@yearly",
            "off,keep=1s",
        ] {
            assert_eq!(check(text), Ok(()), "{text}");
        }
        let error = check("@daily,keep=6m").unwrap_err().to_string();
        assert!(error.starts_with("`keep` of 6m is shorter than the schedule's interval of 1d"), "{error}");
    }

    #[test]
    fn a_target_names_a_bucket_and_hides_its_credentials() {
        let target = |url: &str| BackupTarget {
            url: url.into(),
            access_key: "id".into(),
            secret_key: "hunter2".into(),
            ..BackupTarget::default()
        };
        assert_eq!(target("s3:https://s3.example:8333/b/prod").validate(), Ok(()));
        for url in
            ["/srv/b", "s3:https://s3.example", "s3:https://a:b@s3.example/b", "s3:https://s3.example/b/.."]
        {
            assert_eq!(target(url).validate(), Err(BackupTargetError::Url), "{url}");
        }
        assert!(!format!("{:?}", target("")).contains("hunter2"));
    }
}
