//! The rules of restic's REST protocol: paths, access, ranges and free space.

use http::Method;
use proto::wire::RepositoryAccess;
use std::ops::Range;

/// The directories of a repository.
pub(super) const KINDS: [&str; 5] = ["data", "index", "keys", "locks", "snapshots"];
/// The upper bound of the space that backups leave below the disk pressure threshold.
const MAX_MARGIN_BYTES: u64 = 5 << 30;

/// A file of a repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Entry {
    Config,
    /// A file whose name is the SHA-256 of its content.
    Hashed {
        kind: &'static str,
        name: String,
    },
}

/// A valid request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    Create,
    List(&'static str),
    Read(Entry),
    Write(Entry),
    Delete(Entry),
}

impl Entry {
    /// Returns the relative path in restic's local layout.
    pub fn path(&self) -> String {
        match self {
            Self::Config => "config".to_owned(),
            Self::Hashed { kind: "data", name } => format!("data/{}/{name}", &name[..2]),
            Self::Hashed { kind, name } => format!("{kind}/{name}"),
        }
    }

    pub fn is_lock(&self) -> bool {
        matches!(self, Self::Hashed { kind: "locks", .. })
    }
}

impl Action {
    /// Parses a request. A connection serves one repository, at `/`.
    pub fn parse(method: &Method, path: &str) -> Option<Self> {
        let entry = match path.strip_prefix('/')? {
            "" => return (method == Method::POST).then_some(Self::Create),
            "config" => Entry::Config,
            path => {
                let (kind, name) = path.split_once('/')?;
                let kind = KINDS.into_iter().find(|known| *known == kind)?;
                if name.is_empty() {
                    return (method == Method::GET).then_some(Self::List(kind));
                }
                is_hash(name).then(|| Entry::Hashed { kind, name: name.to_owned() })?
            }
        };
        match *method {
            Method::GET | Method::HEAD => Some(Self::Read(entry)),
            Method::POST => Some(Self::Write(entry)),
            Method::DELETE => Some(Self::Delete(entry)),
            _ => None,
        }
    }

    pub fn is_allowed(&self, access: RepositoryAccess) -> bool {
        match self {
            Self::List(_) | Self::Read(_) => true,
            Self::Delete(entry) if !entry.is_lock() => access == RepositoryAccess::Full,
            Self::Create | Self::Write(_) | Self::Delete(_) => access != RepositoryAccess::Read,
        }
    }
}

pub(super) fn is_hash(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// Returns whether `path` is `cluster` or `volumes/NAME-ID`.
pub(super) fn is_repository(path: &str) -> bool {
    let is_name = |name: &str| {
        !name.is_empty()
            && !name.starts_with('.')
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
    };
    path == "cluster" || path.strip_prefix("volumes/").is_some_and(is_name)
}

/// Returns the bytes of a file that a `Range` header selects, or `None` unless the file has them all.
pub(super) fn range(header: &str, size: u64) -> Option<Range<u64>> {
    let (first, last) = header.strip_prefix("bytes=")?.split_once('-')?;
    let end = if last.is_empty() { size } else { last.parse::<u64>().ok()?.saturating_add(1) };
    Some(first.parse().ok()?..end).filter(|range| !range.is_empty() && end <= size)
}

/// Returns the bytes that backups leave free on a disk, so that they never make the node reject tasks.
pub(super) fn reserved_bytes(disk_bytes: u64, pressure_percent: u8) -> u64 {
    let above_threshold = disk_bytes / 100 * u64::from(100_u8.saturating_sub(pressure_percent));
    above_threshold + (disk_bytes / 20).min(MAX_MARGIN_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(method: Method, path: &str) -> Option<Action> {
        Action::parse(&method, &path.replace("HASH", &"ab".repeat(32)))
    }

    #[test]
    fn readers_change_nothing_and_appenders_delete_only_locks() {
        for (method, path, expected) in [
            (Method::HEAD, "/config", [true, true, true]),
            (Method::GET, "/keys/", [true, true, true]),
            (Method::GET, "/data/HASH", [true, true, true]),
            (Method::POST, "/", [false, true, true]),
            (Method::POST, "/locks/HASH", [false, true, true]),
            (Method::DELETE, "/locks/HASH", [false, true, true]),
            (Method::DELETE, "/snapshots/HASH", [false, false, true]),
            (Method::DELETE, "/config", [false, false, true]),
        ] {
            let action = parse(method, path).unwrap();
            let levels = [RepositoryAccess::Read, RepositoryAccess::Append, RepositoryAccess::Full];
            assert_eq!(levels.map(|access| action.is_allowed(access)), expected, "{action:?}");
        }
    }

    #[test]
    fn paths_stay_inside_the_repository() {
        for path in ["/../config", "/data/../config", "/data/a", "/data/HASH/", "/other/HASH", "//config"] {
            assert_eq!(parse(Method::GET, path), None, "{path}");
        }
        assert_eq!([parse(Method::DELETE, "/"), parse(Method::DELETE, "/data/")], [None, None]);
        assert!(is_repository("cluster") && is_repository("volumes/shop_db.1-x7"));
        for path in ["", "volumes", "volumes/", "volumes/..", "volumes/a/b", "/cluster"] {
            assert!(!is_repository(path), "{path}");
        }
    }

    #[test]
    fn ranges_must_be_inside_the_file() {
        let ranges =
            ["bytes=0-", "bytes=2-4", "bytes=8-99", "bytes=10-", "bytes=4-2"].map(|it| range(it, 10));
        assert_eq!(ranges, [Some(0..10), Some(2..5), None, None, None]);
    }

    #[test]
    fn backups_stop_below_the_disk_pressure_threshold() {
        assert_eq!(reserved_bytes(1000, 95), 100);
        assert_eq!(reserved_bytes(1000 << 30, 95), 55 << 30);
        assert_eq!(reserved_bytes(1000, 100), 50);
    }
}
