//! Metadata of a file in a container, as reported to `docker cp`.

use crate::times::rfc3339;
use base64::{Engine, engine::general_purpose::STANDARD};
use proto::wire::FoundFile;
use serde::Serialize;

/// What Linux says of a file's kind, and the bits that Go has for it.
const KINDS: [(u32, u32); 6] = [
    (0o040_000, 1 << 31),
    (0o120_000, 1 << 27),
    (0o060_000, 1 << 26),
    (0o020_000, (1 << 26) | (1 << 21)),
    (0o010_000, 1 << 25),
    (0o140_000, 1 << 24),
];
const KIND: u32 = 0o170_000;
/// The same for what Linux has beside permissions.
const SPECIAL: [(u32, u32); 3] = [(0o4000, 1 << 23), (0o2000, 1 << 22), (0o1000, 1 << 20)];

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PathStat<'a> {
    name: &'a str,
    size: u64,
    mode: u32,
    mtime: String,
    link_target: &'a str,
}

/// The value of the header `X-Docker-Container-Path-Stat`.
pub fn path_stat(name: &str, file: &FoundFile) -> String {
    let kind = KINDS.iter().find(|(linux, _)| file.mode & KIND == *linux).map_or(0, |(_, go)| *go);
    let special = SPECIAL.iter().filter(|(linux, _)| file.mode & linux != 0).map(|(_, go)| go);
    let stat = PathStat {
        name,
        size: file.size,
        mode: special.fold(kind | (file.mode & 0o777), |mode, bit| mode | bit),
        mtime: rfc3339(file.modified_at),
        // Nodes of earlier versions do not resolve it.
        link_target: if file.resolved_target.is_empty() { &file.link_target } else { &file.resolved_target },
    };
    // Texts and numbers can always be written.
    STANDARD.encode(serde_json::to_vec(&stat).unwrap_or_default())
}

/// The last part of a path, by which a copy is called; `.` for the content of a folder.
pub fn base(path: &str) -> &str {
    match path.trim_end_matches('/').rsplit('/').next() {
        None | Some("" | "." | "..") => ".",
        Some(last) => last,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_are_told_in_gos_bits() {
        let told = |mode| {
            let header = path_stat("x", &FoundFile { mode, ..FoundFile::default() });
            let stat: serde_json::Value = serde_json::from_slice(&STANDARD.decode(header).unwrap()).unwrap();
            stat["mode"].as_u64().unwrap()
        };
        assert_eq!(told(0o100_644), 0o644);
        assert_eq!(told(0o041_777), (1 << 31) | (1 << 20) | 0o777);
        assert_eq!(told(0o120_777), (1 << 27) | 0o777);
    }
}
