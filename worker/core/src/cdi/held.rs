//! Devices that tasks have, whatever a file comes to call them meanwhile.
//!
//! Managers lease devices by their names. Where a file names one anew while a task has it, they would take it for another one that
//! is free. So a node remembers what its tasks were given, and does not offer that by another name before they have ended.

use super::Devices;
use proto::model::{ALL_DEVICES, alias_kind, check_generic_name};
use proto::model::{GenericResource, GenericResources};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A device that a task has, as it was described when the task got it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldDevice {
    /// What it is.
    pub kind: String,
    /// What it was called.
    pub name: String,
    /// Its files on the node, by which it is known.
    pub files: BTreeSet<String>,
}

/// Says that a device is another task's, which got it by the name that it had before.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "device {kind}={name} is in use by another task as {kind}={before}: it becomes available when that task stops"
)]
pub struct RenamedDevice {
    kind: String,
    name: String,
    before: String,
}

impl Devices {
    /// What is to be remembered of a task's own devices.
    pub fn held(&self, own: &GenericResources) -> Vec<HeldDevice> {
        let mut held = Vec::new();
        for (kind, of) in own {
            let GenericResource::Named(names) = of else { continue };
            for name in names.iter().filter(|name| self.find(kind, name).is_some()) {
                let (kind, name, files) = (kind.clone(), name.clone(), self.files(kind, name));
                held.push(HeldDevice { kind, name, files });
            }
        }
        held
    }

    /// What the node offers while tasks have these devices.
    pub fn offered_beside(&self, held: &[HeldDevice]) -> GenericResources {
        let mut offered = self.offered();
        for RenamedDevice { kind, name, .. } in self.renamed(held) {
            let renamed = GenericResource::Named([name].into());
            offered.entry(kind).and_modify(|free| free.remove(&renamed));
        }
        offered.extend(self.aliases(&offered));
        offered.retain(|_, of| of.amount() > 0);
        offered
    }

    /// Returns the other names of each offered device.
    fn aliases(&self, offered: &GenericResources) -> GenericResources {
        let mut aliases = GenericResources::new();
        for (kind, devices) in &self.known {
            let Some(GenericResource::Named(names)) = offered.get(kind) else { continue };
            let edits = |name: &str| self.find(kind, name).map(|it| it.edits());
            for name in names {
                let is_alias = |other: &&String| {
                    *other != ALL_DEVICES && !names.contains(*other) && edits(other) == edits(name)
                };
                aliases.insert(
                    alias_kind(kind, name),
                    GenericResource::Named(devices.keys().filter(is_alias).cloned().collect()),
                );
            }
        }
        aliases.retain(|kind, _| check_generic_name(kind).is_ok());
        aliases
    }

    /// The devices that tasks have by other names than the node's files give them now.
    pub fn renamed(&self, held: &[HeldDevice]) -> Vec<RenamedDevice> {
        let offered = self.offered();
        let mut renamed: Vec<RenamedDevice> = Vec::new();
        for one in held.iter().filter(|one| !one.files.is_empty()) {
            let Some(GenericResource::Named(names)) = offered.get(&one.kind) else { continue };
            let is_it = |name: &String| self.files(&one.kind, name) == one.files;
            if names.get(&one.name).is_some_and(is_it) {
                continue;
            }
            // A vendor may have several tasks share a card, by a name for each.
            let is_known = |name: &String| {
                let mut by_name = held.iter().filter(|other| other.kind == one.kind && other.name == *name);
                by_name.any(|other| other.files == one.files)
                    || renamed.iter().any(|other| other.kind == one.kind && other.name == *name)
            };
            if let Some(name) = names.iter().find(|name| is_it(name) && !is_known(name)) {
                let (kind, name, before) = (one.kind.clone(), name.clone(), one.name.clone());
                renamed.push(RenamedDevice { kind, name, before });
            }
        }
        renamed
    }

    /// Refuses a task's own devices if others have one of them by another name.
    pub fn check_free(&self, own: &GenericResources, others: &[HeldDevice]) -> Result<(), RenamedDevice> {
        let is_own = |device: &RenamedDevice| {
            let of_kind = own.get(&device.kind);
            of_kind
                .is_some_and(|of| matches!(of, GenericResource::Named(names) if names.contains(&device.name)))
        };
        self.renamed(others).into_iter().find(is_own).map_or(Ok(()), Err)
    }

    fn files(&self, kind: &str, name: &str) -> BTreeSet<String> {
        let nodes = self.find(kind, name).map(|device| &device.edits().device_nodes);
        nodes.into_iter().flatten().map(|node| node.host_path().to_owned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::parse_generic_resources;

    /// Cards by their names, each with the file that it stands for.
    fn cards(cards: &[(&str, &str)]) -> Devices {
        let card = |(name, file): &(&str, &str)| {
            let edits = format!("{{env: [CARD={name}], deviceNodes: [{{path: /dev/{file}}}]}}");
            format!("- {{name: {name}, containerEdits: {edits}}}\n")
        };
        let cards: String = cards.iter().map(card).collect();
        let mut devices = Devices::default();
        devices.add(0, "cards.yaml", &format!("cdiVersion: 0.6.0\nkind: a.example/card\ndevices:\n{cards}"));
        assert_eq!(devices.remarks(), [""; 0]);
        devices
    }

    fn named(name: &str) -> GenericResources {
        parse_generic_resources([format!("a.example/card={name}").as_str()]).unwrap()
    }

    #[test]
    fn a_device_that_a_task_has_is_not_offered_by_another_name() {
        let before = cards(&[("a", "one"), ("b", "two")]);
        let held = before.held(&named("a"));
        let offered = |after: &[(&str, &str)]| {
            let all = cards(after).offered_beside(&held);
            all.values().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(offered(&[("a", "one"), ("b", "two")]), "a,b", "managers know that it is taken");
        assert_eq!(offered(&[("c", "one"), ("b", "two")]), "b");
        assert_eq!(offered(&[("c", "one")]), "");
        // The names were exchanged: what is called as the task's own is held for taken.
        assert_eq!(offered(&[("a", "two"), ("b", "one")]), "a");
        // Two tasks may share it now, and one of the two places is taken.
        assert_eq!(offered(&[("c", "one"), ("d", "one")]), "d");
    }

    #[test]
    fn who_comes_for_a_device_by_its_new_name_is_refused_while_a_task_has_it() {
        let held = cards(&[("a", "one"), ("b", "two")]).held(&named("a"));
        let after = cards(&[("b", "one"), ("c", "two")]);
        let refused = after.check_free(&named("b"), &held).unwrap_err().to_string();
        assert!(refused.contains("a.example/card=b is in use by another task as a.example/card=a"));
        assert_eq!(after.check_free(&named("c"), &held), Ok(()));
        assert_eq!(after.check_free(&named("b"), &[]), Ok(()));
    }
}
