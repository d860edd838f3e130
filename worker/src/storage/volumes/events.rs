//! Docker's volume events.

use super::{Volumes, record::Record};
use proto::model::{Task, mount_options::LOCAL_DRIVER};
use std::collections::BTreeMap;

impl Volumes {
    /// Emits `mount` for each volume of a standalone container. Blocking.
    pub(crate) fn emit_mounted(&self, task: &Task) {
        for (name, mount) in self.mounted_by(task) {
            let is_writable = mount.as_ref().is_none_or(|mount| !mount.read_only);
            let mut attributes = vec![
                ("container", task.id.to_string()),
                ("propagation", String::new()),
                ("read/write", is_writable.to_string()),
            ];
            attributes.extend(mount.map(|mount| ("destination", mount.target)));
            self.emit("mount", &name, self.plugin_of(&name).as_deref(), attributes);
        }
    }

    /// Emits `unmount` for each volume of a standalone container. Blocking.
    pub(crate) fn emit_unmounted(&self, task: &Task) {
        for (name, _) in self.mounted_by(task) {
            let attributes = vec![("container", task.id.to_string())];
            self.emit("unmount", &name, self.plugin_of(&name).as_deref(), attributes);
        }
    }

    /// Emits an event, with the volume's driver among its attributes.
    pub(super) fn emit(&self, action: &str, name: &str, plugin: Option<&str>, others: Vec<(&str, String)>) {
        let Some(events) = &self.events else { return };
        let mut attributes: BTreeMap<String, String> =
            others.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        attributes.insert("driver".to_owned(), plugin.unwrap_or(LOCAL_DRIVER).to_owned());
        events.emit("volume", action, name, attributes);
    }

    fn plugin_of(&self, name: &str) -> Option<String> {
        Some(Record::read(&self.named.join(name)).ok()?.plugin?.name)
    }
}
