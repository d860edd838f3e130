//! Memory that runs out: when a node takes no new tasks.

/// Below it the kernel is about to end processes, in bytes. Kubernetes has the same.
const AVAILABLE_MIN: u64 = 100 << 20;

/// So much has to be available before new tasks are taken again, so that each of them does not decide it anew.
const AVAILABLE_AGAIN: u64 = 2 * AVAILABLE_MIN;

/// Why the node takes no new tasks, in words that hold until there is memory again: they are kept by all managers.
const PRESSURE: &str = "less than 100 MiB of memory is available: new tasks are accepted again at 200 MiB";

/// Returns the reason to reject new tasks, given the previous reason and the available memory in bytes.
pub fn pressure(before: &str, available: u64) -> Option<&'static str> {
    let wanted = if before == PRESSURE { AVAILABLE_AGAIN } else { AVAILABLE_MIN };
    (available < wanted).then_some(PRESSURE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_memory_takes_no_tasks_until_it_has_some_to_spare() {
        let said = |before: &str, mebibytes: u64| pressure(before, mebibytes << 20).is_some();
        assert_eq!([99, 100].map(|available| said("", available)), [true, false]);
        assert_eq!([199, 200].map(|available| said(PRESSURE, available)), [true, false]);
    }
}
