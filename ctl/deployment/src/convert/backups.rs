//! Converts the `x-backup` keys of volumes and bind mounts.

use super::{
    project_files::ProjectMount,
    spec::{name_of, scoped},
};
use crate::parse::duration;
use compose::{
    At, Report,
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
    for (name, keys) in declared(project, stack) {
        let Some(policy) = convert(keys, project, stack, report) else { continue };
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

/// Returns the `x-backup` keys, with the names of their volumes or host paths.
fn declared<'a>(project: &'a Project, stack: &str) -> Vec<(String, &'a At<Backup>)> {
    let volumes = project.volumes.values().filter_map(|volume| {
        Some((name_of(stack, &volume.key, volume.name.as_ref(), volume.external), volume.backup.as_ref()?))
    });
    let mounts = project.services.values().flat_map(|service| &service.mounts);
    volumes
        .chain(
            mounts.filter_map(|mount| Some((mount.source.as_ref()?.value.clone(), mount.backup.as_ref()?))),
        )
        .collect()
}

/// Moves the policies of project paths to the volumes or host paths that `spec` mounts in their place.
pub fn follow_project_paths<Policy>(
    policies: &mut HashMap<String, Policy>,
    mounts: &[ProjectMount],
    spec: &wire::StackSpec,
) {
    for ProjectMount { service, mount, .. } in mounts.iter().filter(|it| !it.mount.read_only) {
        let planned =
            spec.services.iter().filter_map(|it| it.spec.as_ref()).filter(|it| it.name == service.name);
        let mut planned =
            planned.filter_map(|it| it.task.as_ref()?.container.as_ref()).flat_map(|it| &it.mounts);
        if let Some(new) = planned.find(|it| it.target == mount.target)
            && let Some(policy) = policies.remove(&mount.source)
        {
            policies.insert(new.source.clone(), policy);
        }
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::convert::testing::{loaded, shop_of};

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
    fn only_a_writable_bind_mount_has_its_own_policy() {
        let file = |mount: &str| {
            format!(
                "services: {{db: {{image: app, volumes: [{{{mount}, target: /a, x-backup: '@daily'}}]}}}}"
            )
        };
        let (loaded, report) = loaded("f.yml", &[("f.yml", &file("type: bind, source: /srv/db"))]);
        assert_eq!(Vec::from_iter(policies(&loaded.project, "shop", &report).into_keys()), ["/srv/db"]);
        let (_, errors, _) = shop_of("f.yml", &[("f.yml", &file("type: volume"))]);
        assert!(errors.concat().contains("only a writable bind mount"), "{errors:?}");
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
