//! How closely containers are confined, from the options that say so.

pub use deployment::spec::confinement::{inline_profile, name_of};

use super::{each, given, lists::put};
use crate::{
    args::service::{ConfinementArgs, ConfinementEdits, ConfinementLists},
    parse::bytes,
};
use proto::{
    model::{
        Problems,
        confinement::{DeviceMapping, DeviceRule, Security},
        is_device_name,
    },
    wire,
};
use std::io;

/// Changes what was given of what is said once.
pub fn apply(args: &ConfinementArgs, field: &mut Option<wire::Confinement>, problems: &mut Problems) {
    let mut confinement = field.take().unwrap_or_default();
    if let Some(privileged) = args.privileged {
        confinement.privileged = privileged;
    }
    if let Some(bytes) = given(problems, "--shm-size", &args.shm_size, bytes::parse) {
        confinement.shm_size_bytes = Some(bytes).filter(|bytes| *bytes > 0);
    }
    for (given, text) in [
        (&args.pid, &mut confinement.pid),
        (&args.ipc, &mut confinement.ipc),
        (&args.uts, &mut confinement.uts),
        (&args.cgroupns, &mut confinement.cgroupns),
        (&args.userns, &mut confinement.userns),
        (&args.cgroup_parent, &mut confinement.cgroup_parent),
        (&args.mac_address, &mut confinement.mac_address),
        (&args.runtime, &mut confinement.runtime),
    ] {
        if let Some(given) = given {
            text.clone_from(given);
        }
    }
    *field = Some(confinement).filter(|confinement| *confinement != wire::Confinement::default());
}

/// Sets the lists of a new service.
pub fn set_lists(
    lists: &ConfinementLists,
    read_file: &dyn Fn(&str) -> io::Result<String>,
    field: &mut Option<wire::Confinement>,
    problems: &mut Problems,
) {
    let mut security = lists.security_opts.clone();
    problems.0.extend(read_profiles("--security-opt", &mut security, read_file).0);
    let edits = Edits {
        devices: ("--device", &lists.devices, &[]),
        rules: ("--device-cgroup-rule", &lists.device_cgroup_rules, &[]),
        security: ("--security-opt", &security, &[]),
    };
    edits.apply(field, problems);
}

/// Changes the lists of a service; profiles were read before.
pub fn edit_lists(edits: &ConfinementEdits, field: &mut Option<wire::Confinement>, problems: &mut Problems) {
    let edits = Edits {
        devices: ("--device-add", &edits.device_add, &edits.device_rm),
        rules: ("--device-cgroup-rule-add", &edits.device_cgroup_rule_add, &edits.device_cgroup_rule_rm),
        security: ("--security-opt-add", &edits.security_opt_add, &edits.security_opt_rm),
    };
    edits.apply(field, problems);
}

/// Puts the profile itself in the place of the name of its file, which the managers could not read.
pub fn read_profiles(
    option: &str,
    texts: &mut [String],
    read_file: &dyn Fn(&str) -> io::Result<String>,
) -> Problems {
    let mut problems = Problems::default();
    for text in texts {
        if let Some(inlined) = problems.take(option, inline_profile(text, read_file)) {
            *text = inlined;
        }
    }
    problems
}

/// An option with what it adds, and what is removed.
type Edit<'a> = (&'a str, &'a [String], &'a [String]);

struct Edits<'a> {
    devices: Edit<'a>,
    rules: Edit<'a>,
    security: Edit<'a>,
}

impl Edits<'_> {
    fn apply(&self, field: &mut Option<wire::Confinement>, problems: &mut Problems) {
        let mut confinement = field.take().unwrap_or_default();
        let target = |text: &str| text.parse().map(|device: DeviceMapping| device.target).ok();
        let (option, added, removed) = self.devices;
        let is_removed = |path: &String| removed.iter().any(|text| text.trim_end_matches('/') == path);
        confinement.devices.retain(|device| !target(device).as_ref().is_some_and(is_removed));
        let paths: Vec<String> = added.iter().filter(|text| !is_device_name(text)).cloned().collect();
        for device in each(problems, option, &paths, str::parse::<DeviceMapping>) {
            put(&mut confinement.devices, device.to_string(), |old, new| target(old) == target(new));
        }
        let (option, added, removed) = self.rules;
        let removed = removed.iter().filter_map(|text| text.parse::<DeviceRule>().ok());
        let removed: Vec<String> = removed.map(|rule| rule.to_string()).collect();
        confinement.device_cgroup_rules.retain(|rule| !removed.contains(rule));
        for rule in each(problems, option, added, str::parse::<DeviceRule>) {
            put(&mut confinement.device_cgroup_rules, rule.to_string(), PartialEq::eq);
        }
        let (option, added, removed) = self.security;
        confinement.security_opts.retain(|text| !removed.iter().any(|name| name_of(name) == name_of(text)));
        for text in added {
            problems.take(option, Security::default().set(text));
            put(&mut confinement.security_opts, text.clone(), |old, new| name_of(old) == name_of(new));
        }
        *field = Some(confinement).filter(|confinement| *confinement != wire::Confinement::default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(texts: &[&str]) -> Vec<String> {
        texts.iter().map(ToString::to_string).collect()
    }

    fn files(path: &str) -> io::Result<String> {
        match path {
            "open.json" => Ok("{\n  \"defaultAction\": \"SCMP_ACT_ALLOW\"\n}".into()),
            "bad.json" => Ok("{}".into()),
            _ => Err(io::ErrorKind::NotFound.into()),
        }
    }

    #[test]
    fn a_profile_is_read_here() {
        let mut given = texts(&["seccomp=open.json", "seccomp=unconfined", "no-new-privileges"]);
        assert_eq!(read_profiles("--security-opt", &mut given, &files), Problems::default());
        let read = r#"seccomp={"defaultAction":"SCMP_ACT_ALLOW"}"#;
        assert_eq!(given, [read, "seccomp=unconfined", "no-new-privileges"]);
        // As Compose files have it, which are read before.
        assert_eq!(read_profiles("--security-opt", &mut texts(&[read]), &files), Problems::default());
        for (file, says) in [("gone.json", "cannot read gone.json"), ("bad.json", "bad.json: `{}` is not a")]
        {
            let refused = read_profiles("--security-opt", &mut [format!("seccomp:{file}")], &files);
            assert!(refused.to_string().contains(says), "{refused}");
        }
    }

    #[test]
    fn lists_are_changed_by_what_they_are_about() {
        let mut problems = Problems::default();
        let lists = ConfinementLists {
            devices: texts(&["/dev/fuse", "/dev/sda:/dev/xvda:r"]),
            device_cgroup_rules: texts(&["c 81:* rw"]),
            security_opts: texts(&["no-new-privileges", "seccomp=unconfined"]),
        };
        let mut field = None;
        set_lists(&lists, &files, &mut field, &mut problems);
        let edits = ConfinementEdits {
            device_add: texts(&["/dev/sdb:/dev/xvda"]),
            device_rm: texts(&["/dev/fuse"]),
            device_cgroup_rule_rm: texts(&["c  81:*  wr"]),
            security_opt_add: texts(&["no-new-privileges=false"]),
            security_opt_rm: texts(&["seccomp"]),
            ..Default::default()
        };
        edit_lists(&edits, &mut field, &mut problems);
        assert_eq!(problems, Problems::default());
        let expected = wire::Confinement {
            devices: texts(&["/dev/sdb:/dev/xvda:rwm"]),
            security_opts: texts(&["no-new-privileges=false"]),
            ..Default::default()
        };
        assert_eq!(field, Some(expected));
    }

    #[test]
    fn an_empty_word_is_the_usual_again() {
        let args = |pid: &str, size: &str| ConfinementArgs {
            pid: Some(pid.into()),
            shm_size: Some(size.into()),
            ..Default::default()
        };
        let (mut field, mut problems) = (None, Problems::default());
        apply(&args("host", "1m"), &mut field, &mut problems);
        assert_eq!(
            field.as_ref().map(|it| (it.pid.as_str(), it.shm_size_bytes)),
            Some(("host", Some(1 << 20)))
        );
        apply(&args("", "0"), &mut field, &mut problems);
        assert_eq!((field, problems), (None, Problems::default()));
    }
}
