//! The rules of `FileSync.DiffCopy`, by which a client lists and sends the files of a directory.

use super::buildkit::Stat;
use proto::wire::BuildFile;
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, HashMap};

/// Bits of Go's `fs.FileMode`.
const GO_DIRECTORY: u32 = 1 << 31;
const GO_SYMLINK: u32 = 1 << 27;
const GO_FIFO: u32 = 1 << 25;
const GO_DEVICE: u32 = 1 << 26;
const GO_CHARACTER: u32 = 1 << 21;
/// Devices, sockets and irregular files.
const GO_SPECIAL: u32 = GO_DEVICE | (1 << 24) | GO_CHARACTER | (1 << 19);
/// Setuid, setgid and sticky, each with its bit in `st_mode`.
const GO_PERMISSIONS: [(u32, u32); 3] = [(1 << 23, 0o4000), (1 << 22, 0o2000), (1 << 20, 0o1000)];

const TYPE_MASK: u32 = 0o170_000;
const REGULAR: u32 = 0o100_000;
const SYMLINK: u32 = 0o120_000;
const DIRECTORY: u32 = 0o040_000;
const CHAR_DEVICE: u32 = 0o020_000;
const BLOCK_DEVICE: u32 = 0o060_000;
const FIFO: u32 = 0o010_000;

const SYMLINKS_MAX: usize = 40;
const SECOND_NS: i64 = 1_000_000_000;

/// The number of digests in each of the two generations of a [`DigestCache`]; a generation takes about 6 MB.
const GENERATION_ENTRIES: usize = 110_000;

/// Converts a listed file. Returns `None` for a device or a socket. A hard link becomes a file of its own.
pub fn build_file(stat: Stat) -> Option<BuildFile> {
    let kind = match stat.mode {
        mode if mode & GO_SPECIAL != 0 => return None,
        mode if mode & GO_DIRECTORY != 0 => DIRECTORY,
        mode if mode & GO_SYMLINK != 0 => SYMLINK,
        mode if mode & GO_FIFO != 0 => FIFO,
        _ => REGULAR,
    };
    let special: u32 =
        GO_PERMISSIONS.iter().filter(|(go, _)| stat.mode & go != 0).map(|(_, unix)| unix).sum();
    // Other attributes describe the client's host, such as SELinux labels and those of macOS.
    let xattrs = stat
        .xattrs
        .into_iter()
        .filter(|(name, _)| name.starts_with("user.") || name == "security.capability");
    Some(BuildFile {
        path: stat.path,
        mode: kind | special | (stat.mode & 0o777),
        size_bytes: if kind == REGULAR { u64::try_from(stat.size).unwrap_or(0) } else { 0 },
        modified_at: stat.modified_at_ns.div_euclid(SECOND_NS),
        modified_nanos: stat.modified_at_ns.rem_euclid(SECOND_NS) as u32,
        link_target: if kind == SYMLINK { stat.link_target } else { Vec::new() },
        xattrs: xattrs.collect(),
        is_unreadable: false,
    })
}

/// Converts files to the listing for a client, which requires each directory to be followed directly by its content.
/// Devices have their major and minor numbers. `hard_links` has the target of each of the `files` that is a hard link.
pub fn listing(
    files: Vec<BuildFile>,
    devices: Vec<(BuildFile, u32, u32)>,
    hard_links: &BTreeMap<Vec<u8>, Vec<u8>>,
) -> Vec<Stat> {
    let devices = devices.into_iter().map(|(file, major, minor)| Stat {
        device_major: major.into(),
        device_minor: minor.into(),
        ..to_stat(file)
    });
    let mut stats: Vec<Stat> = files.into_iter().map(to_stat).chain(devices).collect();
    let is_separator = |byte: &u8| *byte == b'/';
    stats.sort_by(|a, b| a.path.split(is_separator).cmp(b.path.split(is_separator)));
    // The client rejects a link to a later entry, so the first path of each file has the content.
    let mut first_paths: HashMap<Vec<u8>, Option<Vec<u8>>> =
        hard_links.values().map(|target| (target.clone(), None)).collect();
    for stat in &mut stats {
        match first_paths.get_mut(hard_links.get(&stat.path).unwrap_or(&stat.path).as_slice()) {
            Some(Some(first)) => stat.link_target.clone_from(first),
            Some(first) => *first = Some(stat.path.clone()),
            None => {}
        }
    }
    stats
}

fn to_stat(file: BuildFile) -> Stat {
    let kind = match file.mode & TYPE_MASK {
        DIRECTORY => GO_DIRECTORY,
        SYMLINK => GO_SYMLINK,
        FIFO => GO_FIFO,
        CHAR_DEVICE => GO_DEVICE | GO_CHARACTER,
        BLOCK_DEVICE => GO_DEVICE,
        _ => 0,
    };
    let special: u32 =
        GO_PERMISSIONS.iter().filter(|(_, unix)| file.mode & unix != 0).map(|(go, _)| go).sum();
    Stat {
        path: file.path,
        mode: kind | special | (file.mode & 0o777),
        size: file.size_bytes as i64,
        modified_at_ns: file.modified_at.saturating_mul(SECOND_NS).saturating_add(file.modified_nanos.into()),
        link_target: file.link_target,
        xattrs: file.xattrs.into_iter().collect(),
        ..Default::default()
    }
}

/// Whether a file is a directory.
pub fn is_directory(file: &BuildFile) -> bool {
    file.mode & TYPE_MASK == DIRECTORY
}

/// Whether a file has content.
pub fn is_regular(file: &BuildFile) -> bool {
    file.mode & TYPE_MASK == REGULAR
}

/// Resolves the symbolic links in a path, with the listed directory as the root. Returns `None` for a loop.
pub fn resolve<'a>(path: &[u8], find: impl Fn(&[u8]) -> Option<&'a BuildFile>) -> Option<Vec<u8>> {
    let reversed = |path: &[u8]| path.rsplit(|byte| *byte == b'/').map(<[u8]>::to_vec).collect::<Vec<_>>();
    let mut pending = reversed(path);
    let mut resolved: Vec<Vec<u8>> = Vec::new();
    let mut links = 0;
    while let Some(name) = pending.pop() {
        if name == b".." {
            resolved.pop();
        } else if !name.is_empty() && name != b"." {
            resolved.push(name);
            if let Some(link) = find(&resolved.join(&b'/')).filter(|file| file.mode & TYPE_MASK == SYMLINK) {
                links += 1;
                if links > SYMLINKS_MAX {
                    return None;
                }
                resolved.truncate(if link.link_target.starts_with(b"/") { 0 } else { resolved.len() - 1 });
                pending.extend(reversed(&link.link_target));
            }
        }
    }
    Some(resolved.join(&b'/'))
}

/// Returns the patterns of an ignore file in the form in which the client matches them.
pub fn exclude_patterns(ignore_file: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(ignore_file);
    let lines = text.trim_start_matches('\u{feff}').lines().filter(|line| !line.starts_with('#'));
    let pattern = |line: &str| {
        let (sign, path) = line.strip_prefix('!').map_or(("", line), |path| ("!", path.trim()));
        let mut names: Vec<&str> = Vec::new();
        for name in path.split('/').filter(|name| !matches!(*name, "" | ".")) {
            if name == ".." && (path.starts_with('/') || names.last().is_some_and(|last| *last != "..")) {
                names.pop();
            } else {
                names.push(name);
            }
        }
        // The root itself is never excluded.
        (!names.is_empty()).then(|| format!("{sign}{}", names.join("/")))
    };
    lines.map(str::trim).filter_map(pattern).collect()
}

/// Returns the pattern that matches only this path.
pub fn literal_pattern(path: &[u8]) -> String {
    let escape = |c: char| if "*?[]\\!".contains(c) { format!("\\{c}") } else { c.to_string() };
    String::from_utf8_lossy(path).chars().map(escape).collect()
}

/// Returns the headers for a list of values. If any is not printable ASCII, all are URL-encoded, and another header says so.
pub fn headers(name: &str, values: &[String]) -> Vec<(String, String)> {
    if values.iter().all(|value| value.bytes().all(|byte| (b' '..=b'~').contains(&byte))) {
        return values.iter().map(|value| (name.to_owned(), value.clone())).collect();
    }
    let encoded = values
        .iter()
        .map(|value| (name.to_owned(), form_urlencoded::byte_serialize(value.as_bytes()).collect()));
    encoded.chain([(format!("{name}-encoded"), "1".to_owned())]).collect()
}

/// Identifies one version of a client's file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct StatKey([u8; 16]);

impl StatKey {
    /// Returns the key of a file in the directory that `scope` identifies, or `None` if its modification time may hide a change:
    /// whole seconds are set by tools that unpack or normalize files, and a file may change again within one clock tick.
    pub fn new(scope: &str, stat: &Stat, now_ms: i64) -> Option<Self> {
        if stat.modified_at_ns % SECOND_NS == 0 || stat.modified_at_ns / 1_000_000 > now_ms - 1000 {
            return None;
        }
        let digest = Sha256::new()
            .chain_update(scope.len().to_le_bytes())
            .chain_update(scope)
            .chain_update(stat.size.to_le_bytes())
            .chain_update(stat.modified_at_ns.to_le_bytes())
            .chain_update(&stat.path)
            .finalize();
        Some(StatKey(std::array::from_fn(|index| digest[index])))
    }
}

/// The digests of recently received files. Clients cannot hash, so without it each build would receive every file again.
#[derive(Debug, Default)]
pub struct DigestCache {
    current: HashMap<StatKey, [u8; 32]>,
    previous: HashMap<StatKey, [u8; 32]>,
}

impl DigestCache {
    /// Returns a file's digest, and marks it as recently used.
    pub fn get(&mut self, key: StatKey) -> Option<[u8; 32]> {
        let digest = *self.current.get(&key).or_else(|| self.previous.get(&key))?;
        self.insert(key, digest);
        Some(digest)
    }

    /// Stores a file's digest. May evict the older half of the cache.
    pub fn insert(&mut self, key: StatKey, digest: [u8; 32]) {
        if self.current.len() >= GENERATION_ENTRIES && !self.current.contains_key(&key) {
            self.previous = std::mem::take(&mut self.current);
        }
        self.current.insert(key, digest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn stat(path: &str, mode: u32, link_target: &str) -> Stat {
        Stat { path: path.into(), mode, size: 5, link_target: link_target.into(), ..Default::default() }
    }

    #[test]
    fn go_modes_become_unix_modes() {
        let converted = |mode| {
            build_file(stat("a", mode, "b")).map(|file| (file.mode, file.size_bytes, file.link_target.len()))
        };
        assert_eq!(converted((1 << 23) | 0o755), Some((0o104_755, 5, 0)));
        assert_eq!(converted(GO_DIRECTORY | (1 << 20) | 0o777), Some((0o041_777, 0, 0)));
        assert_eq!(converted(GO_SYMLINK | 0o777), Some((0o120_777, 0, 1)));
        assert_eq!(converted((1 << 26) | 0o600), None);
    }

    #[test]
    fn a_listing_has_go_modes_in_depth_first_order() {
        let expected = [
            Stat { size: 0, ..stat("a", GO_DIRECTORY | 0o755, "") },
            Stat { modified_at_ns: SECOND_NS + 7, ..stat("a/b", (1 << 23) | 0o755, "") },
            Stat { size: 0, ..stat("a.txt", GO_SYMLINK | 0o777, "a/b") },
        ];
        let files = expected.iter().rev().cloned().filter_map(build_file).collect();
        assert_eq!(listing(files, Vec::new(), &BTreeMap::new()), expected);
    }

    #[test]
    fn a_listing_has_devices_and_hard_links_to_earlier_files() {
        let file = |path: &str, mode: u32| BuildFile {
            path: path.into(),
            mode,
            size_bytes: 5,
            ..Default::default()
        };
        let (files, devices) =
            (vec![file("c", REGULAR), file("a", REGULAR)], vec![(file("b", CHAR_DEVICE), 1, 3)]);
        let links = BTreeMap::from([(b"a".to_vec(), b"c".to_vec())]);
        let device = Stat { device_major: 1, device_minor: 3, ..stat("b", GO_DEVICE | GO_CHARACTER, "") };
        assert_eq!(listing(files, devices, &links), [stat("a", 0, ""), device, stat("c", 0, "a")]);
    }

    #[test]
    fn links_resolve_inside_the_directory() {
        let links = [("D", "ci/../etc/D"), ("etc", "/../real"), ("loop", "loop")];
        let files = links.map(|(path, target)| build_file(stat(path, GO_SYMLINK, target)).unwrap());
        let resolved =
            |path: &str| resolve(path.as_bytes(), |path| files.iter().find(|file| file.path == path));
        assert_eq!(resolved("./D"), Some(b"real/D".to_vec()));
        assert_eq!(resolved("loop"), None);
    }

    #[test]
    fn ignore_patterns_are_normalized() {
        let patterns =
            exclude_patterns("\u{feff}# note\r\n/a/\n\n ! ./a/b \nx/../y\n../z\n.\n**/*.o".as_bytes());
        assert_eq!(patterns, ["a", "!a/b", "y", "../z", "**/*.o"]);
        let pairs = headers("p", &["a b".to_owned(), "é".to_owned()]);
        let pairs: Vec<String> = pairs.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(pairs, ["p=a+b", "p=%C3%A9", "p-encoded=1"]);
    }

    #[test]
    fn only_a_reliable_modification_time_identifies_a_file() {
        let key = |scope: &str, modified_at_ns| {
            StatKey::new(scope, &Stat { modified_at_ns, ..stat("a", 0, "") }, 10_000)
        };
        let old = 5 * SECOND_NS + 1;
        assert!(key("s", old).is_some());
        assert_ne!(key("s", old), key("s", old + 1));
        assert_ne!(key("s", old), key("t", old));
        assert_eq!([key("s", 5 * SECOND_NS), key("s", 9 * SECOND_NS + 500_000_000)], [None, None]);
    }

    #[test]
    fn the_digest_cache_evicts_unused_entries() {
        let key = |number: usize| StatKey((number as u128).to_le_bytes());
        let mut cache = DigestCache::default();
        for number in 0..=2 * GENERATION_ENTRIES {
            cache.insert(key(number), [1; 32]);
            if number % 1000 == 0 {
                assert!(cache.get(key(0)).is_some());
            }
        }
        assert_eq!(cache.get(key(1)), None);
    }

    proptest! {
        #[test]
        fn any_ignore_file_gives_valid_headers(file in proptest::collection::vec(any::<u8>(), 0..200)) {
            for (_, value) in headers("p", &exclude_patterns(&file)) {
                prop_assert!(!value.is_empty() && value.bytes().all(|byte| (b' '..=b'~').contains(&byte)));
            }
        }
    }
}
