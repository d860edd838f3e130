//! Container Device Interface: what containers need to use a device, as its vendor's program describes it on the node.
//!
//! A node offers each device that is described as a generic resource, named after its kind (`nvidia.com/gpu`), so that it is
//! one task's at a time like any other. What the descriptions say of a task's own devices becomes part of its container:
//! device files, mounts, variables and hooks.
//!
//! See <https://github.com/cncf-tags/container-device-interface/blob/main/SPEC.md>.

mod check;
mod description;
mod edits;
mod held;
mod yaml;

pub use edits::{ContainerEdits, DeviceNode, EditMount, Hook, HookStage, NodeKind};
pub use held::{HeldDevice, RenamedDevice};

use description::Description;
use proto::model::{ALL_DEVICES, DeviceChoice, DeviceChoices, GenericResource, GenericResources};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Says that nothing is known of a device that a container is to have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "no CDI spec on this node describes device {kind}={name}: generate one with the vendor's tool, such as \
     `nvidia-ctk cdi generate`{}", because(.remarks)
)]
pub struct UnknownDevice {
    kind: String,
    name: String,
    /// What is wrong with the files that there are.
    remarks: Vec<String>,
}

fn because(remarks: &[String]) -> String {
    if remarks.is_empty() { String::new() } else { format!(" ({})", remarks.join("; ")) }
}

/// The devices that a node's files describe.
#[derive(Debug, Clone, Default)]
pub struct Devices {
    /// By kind and name. Of several files in one folder that describe a device, none counts.
    known: BTreeMap<String, BTreeMap<String, Vec<Described>>>,
    remarks: Vec<String>,
}

#[derive(Debug, Clone)]
struct Described {
    file: Arc<File>,
    /// Its place among the file's devices.
    nth: usize,
}

#[derive(Debug)]
struct File {
    path: String,
    folder: usize,
    text: Description,
}

impl Described {
    fn edits(&self) -> &ContainerEdits {
        &self.file.text.devices[self.nth].container_edits
    }
}

impl Devices {
    /// Takes in a file of a folder, as JSON or YAML. What later folders say of a device takes the place of what earlier ones say.
    pub fn add(&mut self, folder: usize, path: &str, text: &str) {
        let text = match Description::read(text) {
            Ok(text) => text,
            Err(error) => return self.remark(path, &format!("is ignored: {error}")),
        };
        if text.wants_cache() {
            self.remark(path, "requests intelRdt, which is not supported: devices are assigned without it");
        }
        let file = Arc::new(File { path: path.to_owned(), folder, text });
        let kind = self.known.entry(file.text.kind.clone()).or_default();
        for (nth, device) in file.text.devices.iter().enumerate() {
            let known = kind.entry(device.name.clone()).or_default();
            known.retain(|other| other.file.folder == folder);
            known.push(Described { file: file.clone(), nth });
        }
    }

    /// Notes something about a file.
    pub fn remark(&mut self, path: &str, what: &str) {
        self.remarks.push(format!("{path} {what}"));
    }

    /// What people should know of the files.
    pub fn remarks(&self) -> Vec<String> {
        let named = |(kind, devices): (&String, &BTreeMap<String, Vec<Described>>)| {
            let twice = devices.iter().filter(|(_, by)| by.len() > 1);
            let text = |(name, by): (&String, &Vec<Described>)| {
                let paths: Vec<&str> = by.iter().map(|one| one.file.path.as_str()).collect();
                format!("{kind}={name} is ignored: conflicting definitions in {}", paths.join(" and "))
            };
            twice.map(text).collect::<Vec<_>>()
        };
        self.remarks.iter().cloned().chain(self.known.iter().flat_map(named)).collect()
    }

    fn find(&self, kind: &str, name: &str) -> Option<&Described> {
        match &self.known.get(kind)?.get(name)?[..] {
            [one] => Some(one),
            _ => None,
        }
    }

    /// What the node offers because of them: each device once, though vendors describe some by several names.
    pub fn offered(&self) -> GenericResources {
        let mut offered = GenericResources::new();
        for (kind, devices) in &self.known {
            let mut names = BTreeSet::new();
            let mut seen: Vec<&ContainerEdits> = Vec::new();
            for name in devices.keys().filter(|name| *name != ALL_DEVICES || devices.len() == 1) {
                let Some(device) = self.find(kind, name) else { continue };
                let edits = device.edits();
                if *edits == ContainerEdits::default() || !seen.contains(&edits) {
                    seen.push(edits);
                    names.insert(name.clone());
                }
            }
            if !names.is_empty() {
                offered.insert(kind.clone(), GenericResource::Named(names));
            }
        }
        offered
    }

    /// The devices that a container of the node's own asks for by name.
    pub fn choose(&self, choices: &DeviceChoices) -> Result<GenericResources, UnknownDevice> {
        let mut offered = self.offered();
        let mut chosen = GenericResources::new();
        for (kind, choice) in choices {
            let devices = match choice {
                DeviceChoice::All => offered.remove(kind).ok_or_else(|| self.unknown(kind, ALL_DEVICES))?,
                DeviceChoice::Named(names) => {
                    let missing = names.iter().find(|name| self.find(kind, name).is_none());
                    if let Some(name) = missing {
                        return Err(self.unknown(kind, name));
                    }
                    GenericResource::Named(names.clone())
                }
            };
            chosen.insert(kind.clone(), devices);
        }
        Ok(chosen)
    }

    /// What the container of a task takes that has these of the node's generic resources. Some of them people have named
    /// themselves, and nobody need describe those.
    pub fn edits(
        &self,
        own: &GenericResources,
        by_people: &GenericResources,
    ) -> Result<ContainerEdits, UnknownDevice> {
        let mut edits = ContainerEdits::default();
        for (kind, held) in own {
            let GenericResource::Named(names) = held else { continue };
            if by_people.contains_key(kind) && !self.known.contains_key(kind) {
                continue;
            }
            let mut files: Vec<&Arc<File>> = Vec::new();
            for name in names {
                let device = self.find(kind, name).ok_or_else(|| self.unknown(kind, name))?;
                if !files.iter().any(|seen| Arc::ptr_eq(seen, &device.file)) {
                    edits.add(&device.file.text.container_edits);
                    files.push(&device.file);
                }
                edits.add(device.edits());
            }
        }
        Ok(edits)
    }

    fn unknown(&self, kind: &str, name: &str) -> UnknownDevice {
        UnknownDevice { kind: kind.to_owned(), name: name.to_owned(), remarks: self.remarks() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{parse_device_choices, parse_generic_resources};

    /// As `nvidia-ctk cdi generate` writes it.
    pub(super) const GPUS: &str = r#"---
cdiVersion: 0.5.0
kind: nvidia.com/gpu
devices:
- name: "0"
  containerEdits:
    deviceNodes:
    - path: /dev/nvidia0
- name: "1"
  containerEdits:
    deviceNodes:
    - path: /dev/nvidia1
      hostPath: /dev/other1
      permissions: rw
- name: GPU-4cf8db2d
  containerEdits:
    deviceNodes:
    - path: /dev/nvidia0
- name: all
  containerEdits:
    deviceNodes:
    - path: /dev/nvidia0
    - path: /dev/nvidia1
containerEdits:
  env:
  - NVIDIA_VISIBLE_DEVICES=void
  deviceNodes:
  - path: /dev/nvidiactl
  hooks:
  - hookName: createContainer
    path: /usr/bin/nvidia-ctk
    args: [nvidia-ctk, hook, update-ldcache]
  mounts:
  - hostPath: /usr/lib/libcuda.so.1
    containerPath: /usr/lib/libcuda.so.1
    options: [ro, nosuid, nodev, bind]
"#;

    fn devices(texts: &[&str]) -> Devices {
        let mut devices = Devices::default();
        for (folder, text) in texts.iter().enumerate() {
            devices.add(folder, &format!("/{folder}/gpu"), text);
        }
        devices
    }

    fn gpus(names: &[&str]) -> GenericResources {
        let names = names.iter().map(ToString::to_string).collect();
        [("nvidia.com/gpu".to_owned(), GenericResource::Named(names))].into()
    }

    #[test]
    fn each_device_is_offered_once_by_its_kind() {
        let devices = devices(&[GPUS]);
        assert_eq!((devices.offered(), devices.remarks()), (gpus(&["0", "1"]), vec![]));
    }

    #[test]
    fn a_task_gets_what_its_own_devices_take_and_what_all_do_once() {
        let devices = devices(&[GPUS]);
        let by_people = parse_generic_resources(["ssd=3", "other/thing=x"]).unwrap();
        assert_eq!(devices.edits(&by_people, &by_people), Ok(ContainerEdits::default()));
        let of = |names: &[&str]| devices.edits(&gpus(names), &by_people);
        let edits = of(&["0", "1"]).unwrap();
        let paths: Vec<&str> = edits.device_nodes.iter().map(|node| node.path.as_str()).collect();
        assert_eq!(paths, ["/dev/nvidiactl", "/dev/nvidia0", "/dev/nvidia1"]);
        assert_eq!((edits.hooks.len(), edits.mounts.len(), edits.env.len()), (1, 1, 1));
        assert_eq!(edits.device_nodes[2].host_path(), "/dev/other1");
        assert!(of(&["7"]).unwrap_err().to_string().contains("describes device nvidia.com/gpu=7"));
    }

    #[test]
    fn a_container_of_the_nodes_own_has_those_that_it_names() {
        let chosen = |text| devices(&[GPUS]).choose(&parse_device_choices([text]).unwrap());
        assert_eq!(chosen("nvidia.com/gpu=all"), Ok(gpus(&["0", "1"])));
        assert_eq!(chosen("nvidia.com/gpu=GPU-4cf8db2d"), Ok(gpus(&["GPU-4cf8db2d"])));
        assert!(chosen("nvidia.com/gpu=7").is_err() && chosen("nvidia.com/tpu=all").is_err());
    }

    #[test]
    fn a_later_folder_takes_the_place_of_an_earlier_one() {
        let json = r#"{"cdiVersion": "0.6.0", "kind": "nvidia.com/gpu", "devices": [{"name": "0",
            "containerEdits": {"env": ["A=b"]}}]}"#;
        let devices = devices(&[GPUS, json]);
        let edits = devices.edits(&gpus(&["0"]), &GenericResources::new()).unwrap();
        assert_eq!(edits, ContainerEdits { env: vec!["A=b".into()], ..Default::default() });
        assert_eq!(devices.remarks(), [""; 0]);
    }

    #[test]
    fn a_device_is_found_by_its_uuid() {
        let (offered, kind) = (devices(&[GPUS]).offered_beside(&[]), "nvidia.com/gpu");
        let choice = DeviceChoice::Named(["GPU-4cf8db2d".to_owned()].into())
            .resolve_aliases(kind, |kind| offered.get(kind));
        assert_eq!(choice.among(&offered[kind]), gpus(&["0"]).remove(kind));
    }

    #[test]
    fn a_device_that_two_files_of_a_folder_describe_is_not_offered() {
        let mut devices = devices(&[GPUS]);
        devices.add(0, "/0/again", "cdiVersion: 0.6.0\nkind: nvidia.com/gpu\ndevices: [{name: '0'}]\n");
        assert_eq!(devices.offered(), gpus(&["1", "GPU-4cf8db2d"]));
        let refused = devices.edits(&gpus(&["0"]), &GenericResources::new()).unwrap_err().to_string();
        assert!(
            refused.contains("(nvidia.com/gpu=0 is ignored: conflicting definitions in /0/gpu and /0/again"),
            "{refused}"
        );
    }

    #[test]
    fn what_is_wrong_with_a_file_is_told_and_the_others_count() {
        let cache =
            GPUS.replace("containerEdits:\n  env:", "containerEdits:\n  intelRdt: {closID: a}\n  env:");
        let devices = devices(&["kind: gpu", &cache]);
        let [broken, cache] = &devices.remarks()[..] else { panic!("{:?}", devices.remarks()) };
        assert!(broken.starts_with("/0/gpu is ignored: kind: invalid device kind `gpu`"), "{broken}");
        assert!(cache.starts_with("/1/gpu requests intelRdt, which is not supported"), "{cache}");
        assert_eq!(devices.offered(), gpus(&["0", "1"]));
    }
}
