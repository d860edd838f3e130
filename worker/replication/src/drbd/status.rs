//! Parses `/proc/drbd`, which unlike `drbdsetup` needs no process and takes no lock.

use crate::tools::{cannot, if_found};
use replication_core::{pair::Uuids, replica::Disk};
use std::{collections::BTreeMap, fs, io};

/// The kernel's status of a device. The default is that of one that does not exist.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Status {
    pub connection: Connection,
    pub disk: Disk,
    /// [`Disk::Absent`] if it is unknown.
    pub peer_disk: Disk,
    pub is_primary: bool,
    pub is_frozen: bool,
    /// Whether requests to the local disk are pending.
    pub is_busy: bool,
    /// Changes whenever such a request completes.
    pub completed: u64,
    /// Whether a flush has failed. DRBD then stops flushing, but keeps the disk.
    pub skips_flushes: bool,
    pub synced_percent: Option<u8>,
    pub is_verifying: bool,
    /// The blocks that the next sync sends.
    pub out_of_sync_kib: u64,
}

/// The connection states that matter to the rules.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Connection {
    #[default]
    StandAlone,
    /// It is configured, but not established.
    Down,
    /// The peers prepare a sync.
    Negotiating,
    Syncing,
    Connected,
}

/// Returns the devices by minor number.
pub(crate) fn read() -> io::Result<BTreeMap<u32, Status>> {
    let text = if_found(fs::read_to_string("/proc/drbd")).map_err(cannot("read /proc/drbd"))?;
    Ok(parse(&text.unwrap_or_default()))
}

fn parse(text: &str) -> BTreeMap<u32, Status> {
    let mut devices: Vec<(u32, Status)> = Vec::new();
    for line in text.lines() {
        if let Some(minor) = line.split_once(": cs:").and_then(|(minor, _)| minor.trim().parse().ok()) {
            let is_frozen = line.rsplit(' ').next().is_some_and(|flags| flags.starts_with('s'));
            devices.push((minor, Status { disk: Disk::Failed, is_frozen, ..Status::default() }));
        }
        let Some((_, status)) = devices.last_mut() else { continue };
        if let Some((_, rest)) = line.split_once("sync'ed:") {
            status.synced_percent = rest.split('.').next().and_then(|percent| percent.trim().parse().ok());
        }
        for (key, value) in line.split(' ').filter_map(|word| word.split_once(':')) {
            let (own, peer) = value.split_once('/').unwrap_or_default();
            match key {
                "cs" => {
                    (status.connection, status.is_verifying) =
                        (connection(value), value.starts_with("Verify"))
                }
                "oos" => status.out_of_sync_kib = value.parse().unwrap_or(0),
                "ro" => status.is_primary = own == "Primary",
                "ds" => (status.disk, status.peer_disk) = (disk(own), disk(peer)),
                "wo" => status.skips_flushes = value != "f",
                "lo" => status.is_busy = value != "0",
                "dw" | "dr" => status.completed = status.completed.wrapping_add(value.parse().unwrap_or(0)),
                _ => {}
            }
        }
    }
    devices.into_iter().collect()
}

fn connection(name: &str) -> Connection {
    match name {
        "StandAlone" | "Unconfigured" => Connection::StandAlone,
        "Connected" | "VerifyS" | "VerifyT" => Connection::Connected,
        "SyncSource" | "SyncTarget" | "PausedSyncS" | "PausedSyncT" => Connection::Syncing,
        "StartingSyncS" | "StartingSyncT" | "WFBitMapS" | "WFBitMapT" | "WFSyncUUID" => {
            Connection::Negotiating
        }
        _ => Connection::Down,
    }
}

fn disk(name: &str) -> Disk {
    match name {
        "UpToDate" => Disk::UpToDate,
        "Consistent" | "Outdated" => Disk::Consistent,
        "Inconsistent" | "Negotiating" => Disk::Inconsistent,
        "DUnknown" => Disk::Absent,
        _ => Disk::Failed,
    }
}

/// Parses the output of `drbdsetup get-gi`. The lowest bit of a UUID is the role.
pub(super) fn parse_uuids(text: &str) -> Option<Uuids> {
    let mut uuids = text.split(':').map(|uuid| u64::from_str_radix(uuid, 16).ok().map(|uuid| uuid & !1));
    Some(Uuids { current: uuids.next()??, bitmap: uuids.next()?? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    const SAMPLE: &str = "version: 8.4.11 (api:1/proto:86-101)
 0: cs:Unconfigured

7000: cs:SyncSource ro:Primary/Secondary ds:UpToDate/Inconsistent C r----s
    ns:26008 nr:0 dw:394 dr:37570 al:12 bm:0 lo:3 pe:11 ua:41 ap:0 ep:1 wo:f oos:109568
\t[===>................] sync'ed: 21.3% (109568/131072)K
\tfinish: 0:00:05 speed: 21,504 (21,504) K/sec
7001: cs:StandAlone ro:Primary/Unknown ds:UpToDate/DUnknown   s-----
    ns:0 nr:0 dw:0 dr:0 al:15 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
";

    #[test]
    fn diskless_syncing_and_frozen_devices_are_parsed() {
        let primary = Status { disk: Disk::UpToDate, is_primary: true, ..Status::default() };
        let syncing = Status {
            connection: Connection::Syncing,
            peer_disk: Disk::Inconsistent,
            is_busy: true,
            completed: 394 + 37570,
            synced_percent: Some(21),
            out_of_sync_kib: 109_568,
            ..primary
        };
        let diskless = Status { disk: Disk::Failed, ..Status::default() };
        assert_eq!(
            parse(SAMPLE),
            [(0, diskless), (7000, syncing), (7001, Status { is_frozen: true, ..primary })].into()
        );
    }

    #[test]
    fn a_failed_flush_shows_in_the_write_ordering() {
        assert!(parse(&SAMPLE.replace("wo:f", "wo:d"))[&7000].skips_flushes);
    }

    #[test]
    fn uuids_lose_their_role_bit() {
        assert_eq!(parse_uuids("F1:0B:0:0:1:1"), Some(Uuids { current: 0xF0, bitmap: 0x0A }));
        assert_eq!(parse_uuids("Device has no disk"), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn other_devices_do_not_affect_a_status(other in "([0-9]: cs:|ds:|dw:[0-9]{0,22}|sync'ed:|[ /\n]|\\PC){0,40}") {
            prop_assert_eq!(parse(&format!("{other}\n{SAMPLE}"))[&7000], parse(SAMPLE)[&7000]);
        }
    }
}
