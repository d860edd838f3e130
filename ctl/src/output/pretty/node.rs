//! A node for people.

use super::label_lines;
use crate::output::{quote, sizes, times};
use docker_core::generic_resource;
use docker_core::node::{WireGuard, pressure, reachability};
use docker_core::words;
use proto::wire::Node;

/// Writes a node.
pub fn node(node: &Node) -> String {
    let spec = node.spec.clone().unwrap_or_default();
    let status = node.status.clone().unwrap_or_default();
    let description = node.description.clone().unwrap_or_default();
    let mut text = format!("ID:\t\t\t{}\n", node.id);
    if !spec.labels.is_empty() {
        text += &format!("Labels:\n{}", label_lines(&spec.labels, " - "));
    }
    text += &format!("Hostname:              \t{}\n", description.hostname);
    text += &format!("Joined at:             \t{}\n", times::go_text(node.created_at).to_lowercase());
    text += &format!("Status:\n State:\t\t\t{}\n", quote::capitalised(words::node(status.state())));
    if !status.message.is_empty() {
        text += &format!(" Message:              \t{}\n", quote::capitalised(&status.message));
    }
    if let Some(pressure) = pressure(node) {
        text += &format!(" Pressure:             \t{}\n", quote::capitalised(pressure));
    }
    text += &format!(
        " Availability:         \t{}\n",
        quote::capitalised(words::availability(spec.availability()))
    );
    for taint in spec.taints.iter().flat_map(|taints| &taints.list) {
        text += &format!(" Taint:                \t{taint}\n");
    }
    if let Some(until) = node.drain_until {
        text += &format!(" Drained Until:\t\t{}\n", times::go_text(until).to_lowercase());
    }
    if !status.addr.is_empty() {
        text += &format!(" Address:\t\t{}\n", status.addr);
    }
    if let Some(manager) = &node.manager {
        let reachability = quote::capitalised(reachability(manager));
        let leader = if manager.leader { "Yes" } else { "No" };
        text += &format!(
            "Manager Status:\n Address:\t\t{}\n Raft Status:\t\t{reachability}\n Leader:\t\t{leader}\n",
            manager.addr
        );
    }
    if let Some(WireGuard { implementation, public_key, address, mtu }) =
        node.tunnel.as_ref().map(WireGuard::from)
    {
        text += &format!("WireGuard:\n Implementation:\t{implementation}\n Public Key:\t\t{public_key}\n");
        text += &format!(" Address:\t\t{address}\n MTU:\t\t\t{mtu}\n");
    }
    text += &format!(
        "Platform:\n Operating System:\t{}\n Architecture:\t\t{}\n",
        description.os, description.arch
    );
    let (cpus, memory) = (description.nano_cpus / 1_000_000_000, sizes::binary(description.memory_bytes));
    text += &format!("Resources:\n CPUs:\t\t\t{cpus}\n Memory:\t\t{memory}\n");
    if !description.generic.is_empty() {
        let generic = generic_resource::texts(&generic_resource::offered(&description.generic));
        text += &format!(" Generic:\t\t{generic}\n");
    }
    if let Some(reclaimed) = description.disk.as_ref().and_then(|disk| disk.reclaimed.as_ref()) {
        let (at, freed) = (times::go_text(reclaimed.at).to_lowercase(), sizes::binary(reclaimed.bytes));
        text += &format!(
            "Images Last Removed:\n At:\t\t\t{at}\n Freed:\t\t\t{freed}\n Images:\t\t{}\n",
            reclaimed.images
        );
    }
    text += &format!("Engine Version:\t\t{}\n", description.version);
    if !description.engine_labels.is_empty() {
        text += &format!("Engine Labels:\n{}", label_lines(&description.engine_labels, " - "));
    }
    if !description.runtimes.is_empty() {
        text += &format!("Extra Runtimes:\t\t{}\n", description.runtimes.join(" "));
    }
    if !description.volume_plugins.is_empty() {
        text += &format!("Volume Plugins:\t\t{}\n", description.volume_plugins.join(" "));
    }
    quote::escaped_lines(&text)
}

#[cfg(test)]
mod tests {
    use crate::output::fixtures;
    use proto::wire::{DiskCondition, ReclaimedImages, Taints};

    #[test]
    fn a_full_disk_is_told_and_what_made_room() {
        let mut node = fixtures::node(1);
        let reclaimed = ReclaimedImages { at: 0, bytes: 3 << 20, images: "app:1, db:2".into() };
        node.description.as_mut().unwrap().disk =
            Some(DiskCondition { pressure: "the disk is full".into(), reclaimed: Some(reclaimed) });
        let text = super::node(&node);
        for line in [
            " Pressure:             \tThe disk is full\n",
            " Freed:\t\t\t3MiB\n",
            " Images:\t\tapp:1, db:2\n",
        ] {
            assert!(text.contains(line), "{text}");
        }
    }

    #[test]
    fn taints_are_shown_one_by_one() {
        let mut node = fixtures::node(1);
        let list = ["gpu=yes:NoSchedule", "old:NoExecute"].map(String::from).to_vec();
        node.spec.as_mut().unwrap().taints = Some(Taints { list });
        let lines = " Taint:                \tgpu=yes:NoSchedule\n Taint:                \told:NoExecute\n";
        assert!(super::node(&node).contains(lines));
    }

    #[test]
    fn a_node_has_dockers_layout() {
        let expected = "\
ID:\t\t\tnode100000000000000000000
Labels:
 - disk=ssd
Hostname:              \thost-1
Joined at:             \t2023-11-13 22:13:20 +0000 utc
Status:
 State:\t\t\tReady
 Availability:         \tActive
 Address:\t\t10.0.0.1
Manager Status:
 Address:\t\t10.0.0.1:2377
 Raft Status:\t\tReachable
 Leader:\t\tYes
Platform:
 Operating System:\tlinux
 Architecture:\t\tamd64
Resources:
 CPUs:\t\t\t4
 Memory:\t\t8GiB
Engine Version:\t\t0.1.0
Engine Labels:
 - zone=a
";
        assert_eq!(super::node(&fixtures::node(1)), expected);
    }
}
