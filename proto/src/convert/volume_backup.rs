//! Backup policies and the bucket.

use crate::{
    model::volume_backup::{
        BackupMode, BackupPolicy, BackupPolicyError, BackupTarget, BackupTargetError, DEFAULT_KEEP,
        DEFAULT_MAX_PAUSE,
    },
    wire,
};
use std::time::Duration;

impl From<BackupMode> for wire::BackupMode {
    fn from(mode: BackupMode) -> Self {
        match mode {
            BackupMode::Freeze => Self::Freeze,
            BackupMode::Live => Self::Live,
            BackupMode::Stop => Self::Stop,
            BackupMode::Dump => Self::Dump,
        }
    }
}

impl From<wire::BackupMode> for BackupMode {
    fn from(mode: wire::BackupMode) -> Self {
        match mode {
            wire::BackupMode::Freeze => Self::Freeze,
            wire::BackupMode::Live => Self::Live,
            wire::BackupMode::Stop => Self::Stop,
            wire::BackupMode::Dump => Self::Dump,
        }
    }
}

impl TryFrom<i32> for BackupMode {
    type Error = BackupPolicyError;

    fn try_from(number: i32) -> Result<Self, BackupPolicyError> {
        wire::BackupMode::try_from(number)
            .map(Self::from)
            .map_err(|_| BackupPolicyError::Mode(number.to_string()))
    }
}

impl From<&BackupPolicy> for wire::BackupPolicy {
    fn from(policy: &BackupPolicy) -> Self {
        let millis = |span: Duration| i64::try_from(span.as_millis()).unwrap_or(i64::MAX);
        Self {
            cron: policy.cron_text(),
            keep_ms: millis(policy.keep),
            copies: policy.copies,
            mode: wire::BackupMode::from(policy.mode).into(),
            max_pause_ms: millis(policy.max_pause),
            command: policy.command.clone(),
            before: policy.before.clone(),
            after: policy.after.clone(),
            service: policy.service.clone().unwrap_or_default(),
        }
    }
}

impl TryFrom<wire::BackupPolicy> for BackupPolicy {
    type Error = BackupPolicyError;

    fn try_from(policy: wire::BackupPolicy) -> Result<Self, BackupPolicyError> {
        let span = |ms: i64, default: Duration| match ms {
            0 => Some(default),
            _ => u64::try_from(ms).ok().map(Duration::from_millis),
        };
        let policy = Self {
            cron: Self::parse_cron(&policy.cron)?,
            keep: span(policy.keep_ms, DEFAULT_KEEP).ok_or(BackupPolicyError::Keep)?,
            copies: policy.copies,
            mode: BackupMode::try_from(policy.mode)?,
            max_pause: span(policy.max_pause_ms, DEFAULT_MAX_PAUSE).ok_or(BackupPolicyError::Pause)?,
            command: policy.command,
            before: policy.before,
            after: policy.after,
            service: Some(policy.service).filter(|service| !service.is_empty()),
        };
        policy.validate()?;
        Ok(policy)
    }
}

impl From<&BackupTarget> for wire::BackupTarget {
    fn from(target: &BackupTarget) -> Self {
        let BackupTarget { url, access_key, secret_key, region, ca_pem, verify_limit_bytes } = target.clone();
        Self { url, access_key, secret_key, region, ca_pem, verify_limit_bytes }
    }
}

impl TryFrom<wire::BackupTarget> for BackupTarget {
    type Error = BackupTargetError;

    fn try_from(target: wire::BackupTarget) -> Result<Self, BackupTargetError> {
        let wire::BackupTarget { url, access_key, secret_key, region, ca_pem, verify_limit_bytes } = target;
        let target = Self {
            url: url.trim_end_matches('/').to_owned(),
            access_key,
            secret_key,
            region,
            ca_pem,
            verify_limit_bytes,
        };
        target.validate()?;
        Ok(target)
    }
}
