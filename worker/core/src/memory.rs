//! Memory that runs out: when a node takes no new tasks.

/// Below it the kernel is about to end processes, in bytes. Kubernetes has the same.
const AVAILABLE_MIN: u64 = 100 << 20;

/// So much has to be available before new tasks are taken again, so that each of them does not decide it anew.
const AVAILABLE_AGAIN: u64 = 2 * AVAILABLE_MIN;

/// Why the node takes no new tasks, in words that hold until there is memory again: they are kept by all managers.
const PRESSURE: &str = "less than 100 MiB of memory is available: new tasks are accepted again at 200 MiB";

/// What the text of `/proc/meminfo` has against new tasks, given what speaks against them so far.
pub fn pressure(before: &str, meminfo: &str) -> Option<&'static str> {
    let wanted = if before == PRESSURE { AVAILABLE_AGAIN } else { AVAILABLE_MIN };
    (bytes(meminfo, "MemAvailable")? < wanted).then_some(PRESSURE)
}

/// A figure in the text of `/proc/meminfo`, in bytes.
pub fn bytes(meminfo: &str, name: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_memory_takes_no_tasks_until_it_has_some_to_spare() {
        let said = |before: &str, mebibytes: u64| {
            let meminfo = format!("MemTotal:  4000000 kB\nMemAvailable:  {} kB\n", mebibytes << 10);
            pressure(before, &meminfo).is_some()
        };
        assert_eq!([99, 100].map(|available| said("", available)), [true, false]);
        assert_eq!([199, 200].map(|available| said(PRESSURE, available)), [true, false]);
    }

    #[test]
    fn memory_is_read_in_bytes() {
        assert_eq!(bytes("MemTotal:       2048 kB\nMemFree: 1 kB\n", "MemTotal"), Some(2 << 20));
        assert_eq!(bytes("nothing", "MemTotal"), None);
    }
}
