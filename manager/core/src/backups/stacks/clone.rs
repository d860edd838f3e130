//! Pairs the volumes of two stacks for a clone.

use super::members::{Member, declared_slots, slots};
use crate::{
    backups::{
        BackupError,
        mounts::{keeps_data, mounters},
    },
    state::{State, invariants::holds::Mounter},
};
use proto::model::{SlotKey, stack::stack_of};

/// The two stacks of a clone.
pub(super) struct Pairing<'a> {
    pub state: &'a State,
    pub from: &'a str,
    pub stack: &'a str,
}

impl<'a> Pairing<'a> {
    /// Returns the source with a target's key, or else the one that the same service mounts at the same path. Of a global
    /// service's volumes, only the one on the same node matches.
    pub fn source_of<'m>(&self, target: &Member<'_>, sources: &[Member<'m>]) -> Option<Member<'m>> {
        let (key, mounts) = (self.key(self.stack, target.name), self.mounts(self.stack, target));
        let mut found =
            Vec::from_iter(sources.iter().filter(|it| key.is_some() && self.key(self.from, it.name) == key));
        if found.is_empty() {
            found.extend(
                sources.iter().filter(|it| self.mounts(self.from, it).iter().any(|it| mounts.contains(it))),
            );
        }
        match found[..] {
            [only] => Some(*only),
            _ => found.into_iter().find(|it| it.node == target.node).copied(),
        }
    }

    /// Rejects a clone that would change the source stack's data, or that could not deliver a volume.
    pub fn check(&self, sources: &[Member<'_>], targets: &[Member<'_>]) -> Result<(), BackupError> {
        let shared = |volume: &str| BackupError::SharedVolume {
            volume: volume.to_owned(),
            from: self.from.to_owned(),
            stack: self.stack.to_owned(),
        };
        if let Some(target) = targets.iter().find(|it| !self.slots_of(self.from, it).is_empty()) {
            return Err(shared(target.name));
        }
        for source in sources {
            if keeps_data(&self.slots_of(self.stack, source), source.name) {
                return Err(shared(source.name));
            }
            let Some(key) = source.name.strip_prefix(&format!("{}_", self.from)) else { continue };
            let name = format!("{}_{key}", self.stack);
            if self.state.volumes_named(&name).next().is_none()
                && targets.iter().all(|it| it.name != name)
                && keeps_data(&declared_slots(self.state, self.stack, &name, source.node), &name)
            {
                return Err(BackupError::NotCreated(name));
            }
        }
        Ok(())
    }

    /// Returns the slots of one stack that mount a volume, or that will.
    fn slots_of(&self, stack: &str, member: &Member<'_>) -> Vec<Mounter<'a>> {
        let mut found = mounters(self.state, member.name, member.node);
        found.retain(|it| stack_of(&it.spec.labels) == Some(stack));
        found.extend(declared_slots(self.state, stack, member.name, member.node));
        found
    }

    /// Returns the name that a volume has in its Compose file: its key, or its path in the project.
    fn key(&self, stack: &str, name: &str) -> Option<String> {
        let paths = stack.parse().ok().and_then(|stack| self.state.project_paths(&stack));
        let path = paths.into_iter().flatten().find(|(_, path)| path.source == name);
        path.map(|(relative, _)| relative.clone()).or_else(|| Some(short_name(stack, name)?.to_owned()))
    }

    /// Returns the service, the slot and the path of each writable mount of a volume.
    fn mounts(&self, stack: &str, member: &Member<'_>) -> Vec<(&'a str, SlotKey, &'a str)> {
        let mut found = Vec::new();
        for slot in slots(self.state, stack, member.name, member.node) {
            let Some(service) = short_name(stack, slot.spec.name.as_str()) else { continue };
            let writable = slot.mounts_of(member.name).filter(|(_, mount)| !mount.read_only);
            found.extend(writable.map(|(_, mount)| (service, slot.slot, mount.target.as_str())));
        }
        found
    }
}

fn short_name<'a>(stack: &str, name: &'a str) -> Option<&'a str> {
    name.strip_prefix(stack)?.strip_prefix('_')
}
