//! The restic tags that hold a snapshot's fields. They are a stored format.

use super::ResticError;
use proto::wire::{BackupMode, ResticSnapshot};

const MODES: [BackupMode; 4] = [BackupMode::Freeze, BackupMode::Live, BackupMode::Stop, BackupMode::Dump];

/// Returns the flag that selects a snapshot.
pub(super) fn selector(id: &str) -> Result<String, ResticError> {
    if id.is_empty() || !id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) {
        return Err(ResticError::InvalidId(id.to_owned()));
    }
    Ok(format!("--tag=id={id}"))
}

/// Returns the flag that tags a new snapshot.
pub(super) fn flag(snapshot: &ResticSnapshot) -> Result<String, ResticError> {
    Ok(format!("{},created={},mode={}", selector(&snapshot.id)?, snapshot.created_at, name(snapshot.mode())))
}

/// Returns `None` for a snapshot that Shoal did not create.
pub(super) fn parse(tags: &[String]) -> Option<ResticSnapshot> {
    let value = |prefix: &str| tags.iter().find_map(|tag| tag.strip_prefix(prefix));
    let mode = MODES.into_iter().find(|mode| Some(name(*mode)) == value("mode="))?;
    Some(ResticSnapshot {
        id: value("id=")?.to_owned(),
        created_at: value("created=")?.parse().ok()?,
        mode: mode.into(),
    })
}

fn name(mode: BackupMode) -> &'static str {
    match mode {
        BackupMode::Freeze => "freeze",
        BackupMode::Live => "live",
        BackupMode::Stop => "stop",
        BackupMode::Dump => "dump",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_keep_their_stored_form() {
        let snapshot = ResticSnapshot { id: "a1".into(), created_at: 17, mode: BackupMode::Dump.into() };
        assert_eq!(flag(&snapshot).unwrap(), "--tag=id=a1,created=17,mode=dump");
        assert_eq!(parse(&["mode=dump", "other", "id=a1", "created=17"].map(String::from)), Some(snapshot));
        assert_eq!(parse(&["other".to_owned()]), None);
        assert!(selector("").is_err() && selector("a,b").is_err());
    }
}
