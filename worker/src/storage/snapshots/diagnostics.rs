//! Interprets restic's standard error. Before 0.17, nearly every failure has exit code 1, so only the text has the cause.

use super::{DATA, ResticError};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    process::ExitStatus,
    time::{Duration, SystemTime},
};

/// A request has failed permanently after this time and [`MIN_ATTEMPTS`]. restic itself retries for up to 15 minutes.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
const MIN_ATTEMPTS: u32 = 4;
/// The number of lines that are kept: the first ones and the last.
const MAX_LINES: usize = 16;
/// The length of the output that an error quotes, in characters.
const MAX_QUOTED: usize = 300;

const DENIED: &[&str] = &["access denied", "access key id", "signature we calculated", "403 forbidden"];
/// restic's own findings about the stored data.
const DAMAGED: &[&str] = &[
    "ciphertext verification failed",
    "invalid data returned",
    "unexpected file size",
    "not found in repository",
    "not found in index",
    "file is too short",
];
/// Its conclusions, which it also draws from a download that a server has refused.
const FAILED_CHECK: &[&str] = &["repository contains errors", "loadindex returned errors", "is damaged"];
/// Its words for a failed download. The server's own message follows, and may be anything.
const FAILED_DOWNLOAD: &[&str] = &["load(<", "download error", "streampack", "circuit breaker"];
/// The exit codes of restic 0.17 and later.
const EXIT_NO_REPOSITORY: i32 = 10;
const EXIT_WRONG_KEY: i32 = 12;

/// A directory that its application changes during a backup.
#[derive(Clone)]
pub(super) struct LiveSource {
    pub directory: PathBuf,
    pub started: SystemTime,
}

impl LiveSource {
    /// Returns whether the file at `path` in the jail was deleted or replaced.
    fn was_deleted(&self, path: &str, detail: &str) -> bool {
        let Ok(relative) = Path::new(path).strip_prefix(DATA) else { return false };
        if detail.to_lowercase().contains("no such file or directory") {
            return true;
        }
        // restic 0.14 omits the cause of some errors. This blocks on purpose: the relay runs in the same task, and must not
        // store the snapshot meanwhile.
        match fs::symlink_metadata(self.directory.join(relative)) {
            Ok(file) => file.created().or_else(|_| file.modified()).is_ok_and(|time| time >= self.started),
            Err(error) => matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory),
        }
    }
}

/// The relevant part of one command's standard error.
#[derive(Default)]
pub(super) struct Diagnostics {
    lines: Vec<String>,
    /// The time of the first failure and the number of failures, by request.
    retries: BTreeMap<String, (Duration, u32)>,
    /// The source, if its files may vanish.
    pub live: Option<LiveSource>,
    pub has_vanished_files: bool,
}

impl Diagnostics {
    /// Records a line that was written `elapsed` after the start. Fails if restic must be killed.
    pub fn record(&mut self, line: &str, elapsed: Duration) -> Result<(), ResticError> {
        if let Ok(json @ Value::Object(_)) = serde_json::from_str::<Value>(line) {
            return self.record_json(&json);
        }
        let Some((request, rest)) = line.split_once(" returned error, retrying after ") else {
            self.keep(line);
            return Ok(());
        };
        let detail = format!("{request}: {}", rest.split_once(": ").map_or(rest, |(_, detail)| detail));
        let (since, attempts) = self.retries.entry(request.to_owned()).or_insert((elapsed, 0));
        *attempts += 1;
        let is_expired = *attempts >= MIN_ATTEMPTS && elapsed >= *since + RETRY_TIMEOUT;
        match classify(&detail) {
            Some(error @ (ResticError::Denied(_) | ResticError::NoRepository)) => Err(error),
            Some(error) if is_expired => Err(error),
            None if is_expired => {
                Err(classify(&self.lines.join("; "))
                    .unwrap_or_else(|| ResticError::Unavailable(quote(&detail))))
            }
            _ => Ok(()),
        }
    }

    fn record_json(&mut self, json: &Value) -> Result<(), ResticError> {
        let text = json["message"].as_str().or(json["error"]["message"].as_str());
        match json["during"].as_str() {
            // The scan only estimates the size.
            Some("scan") => {}
            Some("archival") => {
                let path = json["item"].as_str().unwrap_or_default().to_owned();
                let errno = json["error"]["Err"].as_i64().and_then(|errno| i32::try_from(errno).ok());
                let detail = match (text, errno) {
                    (Some(text), _) => quote(text),
                    (None, Some(errno)) => format!("{path}: {}", io::Error::from_raw_os_error(errno)),
                    (None, None) => path.clone(),
                };
                // restic would go on and store a snapshot that looks complete, and that this node may not delete.
                if !self.live.as_ref().is_some_and(|live| live.was_deleted(&path, &detail)) {
                    return Err(ResticError::Incomplete(detail));
                }
                self.has_vanished_files = true;
            }
            _ => text.unwrap_or_default().lines().for_each(|line| self.keep(line)),
        }
        Ok(())
    }

    fn keep(&mut self, line: &str) {
        // Stack traces, and the repository's URL, which the caller names.
        let noise = [
            "\t",
            "github.com/",
            "golang.org/",
            "main.",
            "runtime.",
            "Is there a repository",
            "rest:",
            "s3:",
        ];
        if !line.trim().is_empty() && !noise.iter().any(|prefix| line.starts_with(prefix)) {
            self.lines.truncate(MAX_LINES - 1);
            self.lines.push(line.trim().trim_start_matches("Fatal: ").to_owned());
        }
    }

    /// Fails if a request was denied. restic 0.18 exits with 0 although it could not delete its lock.
    pub fn check_access(&self) -> Result<(), ResticError> {
        let failed = self
            .lines
            .iter()
            .find(|line| line.starts_with("Remove(<") || line.starts_with("error while unlocking"));
        failed.map_or(Ok(()), |line| Err(ResticError::Denied(quote(line))))
    }

    /// Returns the error of a command that failed.
    pub fn exit_error(&self, exit: ExitStatus) -> ResticError {
        match exit.code() {
            Some(EXIT_NO_REPOSITORY) => ResticError::NoRepository,
            Some(EXIT_WRONG_KEY) => ResticError::WrongKey,
            _ => self.error(&exit.to_string()),
        }
    }

    /// Returns the error in a command's output, or else `exit`.
    pub fn error(&self, exit: &str) -> ResticError {
        let text = if self.lines.is_empty() { exit.to_owned() } else { self.lines.join("; ") };
        // restic 0.14 reports a failed download only while it retries.
        let retried = self.retries.keys().find(|request| request.starts_with("Load(<"));
        let text = match retried {
            Some(request) => format!("{text}; {request} failed"),
            None => text,
        };
        classify(&text).unwrap_or_else(|| ResticError::Failed(quote(&text)))
    }
}

fn classify(text: &str) -> Option<ResticError> {
    let lowercase = text.to_lowercase();
    let has = |phrases: &[&str]| phrases.iter().any(|phrase| lowercase.contains(phrase));
    // A check lists the packs, so it reports a missing one in restic's words, whatever the server's are.
    let is_missing = has(&["<data/", "pack "]) && has(&["does not exist"]);
    let is_damaged = has(DAMAGED) || has(FAILED_CHECK) && !has(FAILED_DOWNLOAD);
    Some(if has(DENIED) {
        ResticError::Denied(quote(text))
    } else if has(&["wrong password or no key found"]) {
        ResticError::WrongKey
    } else if has(&["unable to open config file", "stat(<config/"]) && has(&["does not exist"]) {
        ResticError::NoRepository
    } else if has(&["no space left on device", "disk quota exceeded"]) {
        ResticError::DiskFull(quote(text))
    } else if has(&["connection refused", "i/o timeout", "no such host"]) {
        // `check` reports a pack that it cannot download as an error of the repository.
        ResticError::Unavailable(quote(text))
    } else if is_damaged && has(&["error loading snapshot"]) {
        ResticError::DamagedSnapshot(quote(text))
    } else if is_damaged || is_missing {
        ResticError::Damaged(quote(text))
    } else if has(FAILED_CHECK) {
        ResticError::Unavailable(quote(text))
    } else if has(&["no snapshot found"]) {
        ResticError::NoSnapshot
    } else {
        let (_, owner) = text.split_once("is already locked")?.1.split_once("by PID ")?;
        let (pid, rest) = owner.split_once(" on ")?;
        ResticError::Locked { pid: pid.parse().ok()?, host: quote(rest.split_once(" by ")?.0) }
    })
}

fn quote(text: &str) -> String {
    text.chars().filter(|character| !character.is_control()).take(MAX_QUOTED).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(line: &str) -> ResticError {
        let mut diagnostics = Diagnostics::default();
        diagnostics.record(line, Duration::ZERO).err().unwrap_or_else(|| diagnostics.error("exit status: 1"))
    }

    #[test]
    fn only_an_absent_config_means_that_there_is_no_repository() {
        let open = |detail| error_of(&format!("Fatal: unable to open config file: Stat: {detail}"));
        assert!(matches!(open("The specified key does not exist."), ResticError::NoRepository));
        assert!(matches!(open("The Access Key Id you provided does not exist"), ResticError::Denied(_)));
        assert!(matches!(open("connect: connection refused"), ResticError::Unavailable(_)));
    }

    #[test]
    fn a_failed_download_is_no_damage_unless_the_listing_lacks_the_pack() {
        let check = |findings: &[&str]| {
            let mut diagnostics = Diagnostics::default();
            for line in findings.iter().chain(&["Fatal: repository contains errors"]) {
                diagnostics.record(line, Duration::ZERO).unwrap();
            }
            diagnostics.error("exit status: 1")
        };
        let refused = "Load(<data/0e3af49519>, 43, 0) failed: Cannot download file, cap exceeded.";
        let retried = "Load(<data/0e3af49519>, 43, 0) returned error, retrying after 1s: Slow down";
        assert!(matches!(check(&[refused]), ResticError::Unavailable(_)));
        assert!(matches!(check(&[retried]), ResticError::Unavailable(_)));
        assert!(matches!(check(&["pack 0e3af495: does not exist", refused]), ResticError::Damaged(_)));
        assert!(matches!(
            check(&["Pack ID does not match, want 0e3af495, got 77c1b2aa"]),
            ResticError::Damaged(_)
        ));
    }

    #[test]
    fn a_key_that_cannot_delete_its_lock_lacks_access() {
        let mut diagnostics = Diagnostics::default();
        diagnostics.check_access().unwrap();
        let line = "Remove(<lock/d02b52d5ba>) failed: client.RemoveObject: User: u is not authorized to perform this";
        diagnostics.record(line, Duration::ZERO).unwrap();
        assert!(matches!(diagnostics.check_access(), Err(ResticError::Denied(_))));
    }

    #[test]
    fn errors_are_read_from_text_and_json() {
        let json =
            r#"{"message_type":"exit_error","code":12,"message":"Fatal: wrong password or no key found"}"#;
        assert!(matches!(error_of(json), ResticError::WrongKey));
        let locked =
            error_of("repository is already locked exclusively by PID 7 on w1 by root (UID 0, GID 0)");
        assert!(matches!(locked, ResticError::Locked { pid: 7, host } if host == "w1"));
        assert_eq!(error_of("").to_string(), "restic failed: exit status: 1");
    }

    #[test]
    fn only_a_live_backup_may_skip_files_and_only_those_that_vanished() {
        let line = |name| format!(r#"{{"error":{{}},"during":"archival","item":"/_data/{name}"}}"#);
        assert!(matches!(error_of(&line("gone")), ResticError::Incomplete(_)));
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("old"), "").unwrap();
        let started = SystemTime::now() + Duration::from_secs(3600);
        let live = Some(LiveSource { directory: root.path().to_owned(), started });
        let mut diagnostics = Diagnostics { live, ..Default::default() };
        diagnostics.record(&line("gone"), Duration::ZERO).unwrap();
        assert!(matches!(diagnostics.record(&line("old"), Duration::ZERO), Err(ResticError::Incomplete(_))));
    }

    #[test]
    fn retries_are_limited_for_each_request_and_a_denial_has_none() {
        let line = |id: u64, detail| format!("Save(<data/{id}>) returned error, retrying after 1s: {detail}");
        let mut diagnostics = Diagnostics::default();
        for (id, seconds) in [(1, 0), (1, 1), (1, 3), (1, 7), (2, 20), (3, 20)] {
            diagnostics.record(&line(id, "503"), Duration::from_secs(seconds)).unwrap();
        }
        let expired = diagnostics.record(&line(1, "503"), Duration::from_secs(20));
        assert!(matches!(expired, Err(ResticError::Unavailable(text)) if text == "Save(<data/1>): 503"));
        assert!(matches!(error_of(&line(1, "client.PutObject: Access Denied.")), ResticError::Denied(_)));
    }
}
