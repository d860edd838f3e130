//! Converts the `x-backup` keys of volumes.

use super::spec::{name_of, scoped};
use crate::parse::duration;
use compose::{
    At, Finding, Report,
    model::{Backup, Project},
};
use proto::{
    model::{BackupMode, BackupPolicy},
    wire,
};
use std::{collections::HashMap, time::Duration};

/// Returns the valid policies by the cluster names of their volumes, and reports the others.
pub fn policies(project: &Project, stack: &str, report: &Report) -> HashMap<String, wire::BackupPolicy> {
    let mut policies = HashMap::new();
    for volume in project.volumes.values() {
        let Some(keys) = &volume.backup else { continue };
        let Some(policy) = convert(keys, project, stack, report) else { continue };
        let name = name_of(stack, &volume.key, volume.name.as_ref(), volume.external);
        let policy = wire::BackupPolicy::from(&policy);
        if policies.insert(name, policy.clone()).is_some_and(|other| other != policy) {
            report.error(
                &keys.place,
                &keys.path,
                "another entry sets a different policy for this volume: keep one",
            );
        }
    }
    policies
}

fn convert(keys: &At<Backup>, project: &Project, stack: &str, report: &Report) -> Option<BackupPolicy> {
    let defaults = BackupPolicy::default();
    let span = |text: &Option<At<String>>, default: Duration| match text {
        Some(text) => report.read(text, |text| duration::parse_ms(text)).map(Duration::from_millis),
        None => Some(default),
    };
    let (keep, max_pause) = (span(&keys.keep, defaults.keep), span(&keys.max_pause, defaults.max_pause));
    let mode = match &keys.mode {
        Some(text) => report.read(text, |text| text.parse::<BackupMode>()),
        None => Some(defaults.mode),
    };
    let Some(cron) = &keys.cron else {
        report.error(
            &keys.place,
            &keys.path,
            "cron is required: set a schedule such as \"@daily\", or \"off\"",
        );
        return None;
    };
    let policy = BackupPolicy {
        cron: report.read(cron, |text| BackupPolicy::parse_cron(text))?,
        keep: keep?,
        copies: keys.copies.as_ref().map(|copies| copies.value),
        mode: mode?,
        max_pause: max_pause?,
        command: keys.command.clone(),
        before: keys.before.clone(),
        after: keys.after.clone(),
        service: keys.service.as_ref().map(|service| scoped(stack, service)),
    };
    if let Some(service) = keys.service.as_ref().filter(|it| !project.services.contains_key(&it.value)) {
        let message =
            format!("service `{}` is not defined or not enabled: use a key of services:", service.value);
        report.error(&service.place, &service.path, message);
    }
    report.take(&keys.place, &keys.path, policy.validate())?;
    Some(policy)
}

/// Returns the errors for a cluster whose leader would ignore the policies.
pub fn unsupported(project: &Project, report: &Report) -> Vec<Finding> {
    let message = "the cluster cannot back up volumes yet: upgrade all managers, or remove the key";
    let used = project.volumes.values().filter_map(|volume| volume.backup.as_ref());
    used.map(|keys| report.finding(&keys.place, &keys.path, message)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stack::tests::{loaded, shop_of};

    fn file(volume: &str) -> String {
        format!("services: {{db: {{image: app, volumes: ['data:/data']}}}}\nvolumes: {{data: {{{volume}}}}}")
    }

    fn policy(volume: &str, name: &str) -> BackupPolicy {
        let (loaded, report) = loaded("f.yml", &[("f.yml", &file(volume))]);
        let policy = policies(&loaded.project, "shop", &report).remove(name);
        BackupPolicy::try_from(policy.unwrap()).unwrap()
    }

    #[test]
    fn a_policy_uses_the_cluster_names_of_its_volume_and_service() {
        assert_eq!(policy("x-backup: '@hourly'", "shop_data").to_string(), "@hourly");
        assert_eq!(policy("external: true, x-backup: 'off'", "data").cron, None);
        let keys =
            "x-backup: {cron: '@daily', keep: 7d, mode: dump, service: db, command: dump all, after: [sync]}";
        let dump = policy(keys, "shop_data");
        assert_eq!(dump.to_string(), "@daily,keep=7d,mode=dump,service=shop_db");
        assert_eq!(dump.command, ["/bin/sh", "-c", "dump all"]);
        assert_eq!(dump.after, ["sync"]);
    }

    #[test]
    fn a_policy_changes_no_service() {
        let spec = |volume: &str| shop_of("f.yml", &[("f.yml", &file(volume))]).0;
        assert_eq!(spec("x-backup: '@hourly'"), spec(""));
    }

    #[test]
    fn an_error_has_the_faulty_key() {
        for (value, expected) in [
            ("''", "x-backup: "),
            ("{keep: 7d}", "x-backup: cron is required"),
            ("{cron: '@daily', keep: soon}", "x-backup.keep: "),
            ("{cron: '@daily', max-pause: 1s}", "did you mean max_pause?"),
            ("{cron: '@daily', mode: dump}", "x-backup: mode dump needs a command"),
            ("{cron: '@daily', before: sync, service: web}", "x-backup.service: "),
        ] {
            let (_, errors, _) = shop_of("f.yml", &[("f.yml", &file(&format!("x-backup: {value}")))]);
            assert!(errors.len() == 1 && errors[0].contains(expected), "{value}: {errors:?}");
        }
    }
}
