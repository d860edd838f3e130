//! The state of data path encryption, and the progress of a change.

pub use health::encryption::summary;
use health::encryption::{STAGES, obstacles, stage, tunnel};
use proto::{
    model::data_path::WIREGUARD_PORT,
    wire::{DataPathSpec, EncryptionStage, EncryptionStatus},
};

/// The notice after `swarm update --encrypt=false`.
pub const TURNED_OFF: &str = "Traffic between nodes is no longer encrypted. VXLAN needs the data path port open \
                              between all nodes.";

/// The number of obstacles in one line of progress.
const OBSTACLES_SHOWN: usize = 3;

/// Converts successive states of a change into lines.
#[derive(Debug)]
pub struct Progress {
    /// The first stage without a line so far; `None` if the switch began before this command.
    next_stage: Option<usize>,
    last_line: String,
}

impl Progress {
    /// Starts without output. `is_switching` is set if this command turned encryption on.
    pub fn new(is_switching: bool) -> Self {
        Self { next_stage: is_switching.then_some(0), last_line: String::new() }
    }

    /// Returns the lines that are new. A stage that passed between two polls gets one too.
    pub fn lines(&mut self, status: &EncryptionStatus) -> Vec<String> {
        let stage = stage(status);
        let passed = STAGES.iter().take(stage).skip(self.next_stage.unwrap_or(stage));
        let mut lines: Vec<String> = passed.map(ToString::to_string).collect();
        self.next_stage = Some(stage + 1);
        if is_complete(status) {
            return lines;
        }
        let title = match status.stale_keys {
            stale @ 1.. if status.stage() == EncryptionStage::On => format!("replacing keys, {stale} left"),
            _ => STAGES[stage].to_owned(),
        };
        let all: Vec<&str> = obstacles(status).collect();
        let line = match all.len() {
            0 => title,
            1..=OBSTACLES_SHOWN => format!("{title}: {}", all.join("; ")),
            _ => format!("{title}: {}; 'shoal status' lists more", all[..OBSTACLES_SHOWN].join("; ")),
        };
        if line != self.last_line {
            self.last_line.clone_from(&line);
            lines.push(line);
        }
        lines
    }
}

/// Returns the consequences for the nodes that are down.
pub fn absent_nodes(status: &EncryptionStatus) -> impl Iterator<Item = &str> {
    status.waiting.iter().map(String::as_str).skip(status.obstacles() as usize)
}

/// Returns whether all nodes that are up encrypt with a current key.
pub fn is_complete(status: &EncryptionStatus) -> bool {
    status.stage() == EncryptionStage::On && status.stale_keys == 0 && obstacles(status).next().is_none()
}

/// Returns the last line of a completed switch or key rotation.
pub fn completion(status: &EncryptionStatus, is_rotation: bool) -> String {
    match (is_rotation, absent_nodes(status).next()) {
        (true, None) => "All nodes have new WireGuard keys.".to_owned(),
        (true, Some(_)) => "All nodes that are up have new WireGuard keys.".to_owned(),
        (false, _) => format!("Traffic between nodes is encrypted ({}).", tunnel(status)),
    }
}

/// Returns the notice before a running cluster is switched.
pub fn port_notice(spec: &DataPathSpec) -> String {
    let port = if spec.wireguard_port == 0 { u32::from(WIREGUARD_PORT) } else { spec.wireguard_port };
    format!(
        "Encryption needs UDP port {port} open between all nodes. Traffic is unchanged until every pair of nodes has \
         connected; --wireguard-port selects another port."
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use EncryptionStage::{Connecting, On};

    fn status(stage: EncryptionStage, waiting: &[&str]) -> EncryptionStatus {
        let obstacles = Some(waiting.iter().filter(|line| !line.starts_with("not waiting")).count() as u32);
        let waiting = waiting.iter().map(ToString::to_string).collect();
        EncryptionStatus {
            stage: stage.into(),
            port: 51820,
            mtu: 1390,
            waiting,
            obstacles,
            ..Default::default()
        }
    }

    #[test]
    fn a_switch_prints_each_change_and_each_stage_once() {
        let mut progress = Progress::new(true);
        let blocked = status(Connecting, &["no handshake", "not waiting for node c"]);
        assert_eq!(progress.lines(&blocked), ["stage 1 of 3, connecting the nodes: no handshake"]);
        assert_eq!(progress.lines(&blocked), [""; 0]);
        assert_eq!(progress.lines(&status(On, &[])), ["stage 2 of 3, lowering MTUs"]);
        assert_eq!(Progress::new(false).lines(&status(On, &[])), [""; 0]);
    }

    #[test]
    fn only_nodes_that_are_up_delay_completion() {
        assert!(is_complete(&status(On, &["not waiting for node c"])));
        assert!(!is_complete(&status(On, &["node a is switching its networks"])));
        assert!(!is_complete(&status(Connecting, &[])));
        let rotating = EncryptionStatus { stale_keys: 2, ..status(On, &[]) };
        assert_eq!(Progress::new(false).lines(&rotating), ["replacing keys, 2 left"]);
    }

    #[test]
    fn completion_does_not_depend_on_the_wording() {
        let counted = |count, line| EncryptionStatus { obstacles: Some(count), ..status(On, &[line]) };
        assert!(is_complete(&counted(0, "node c is skipped")));
        assert!(!is_complete(&counted(1, "not waiting for long")));
    }
}
