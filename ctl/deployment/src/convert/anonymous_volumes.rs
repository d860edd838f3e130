//! Shares the anonymous volumes of a stack's services, and reports which ones they keep.

use super::scoped;
use crate::frontend::Notice;
use compose::model::Project;
use proto::{
    kept_volumes::{is_adopted, kept, mounts_of},
    model::anonymous_volumes::{FROM_FILE, FROM_IMAGE, INHERITED_LABEL, in_first_slot, is_same_target},
    wire::{
        Mount, ServiceSpec, StackSpec,
        mount::{Kind, VolumeOptions},
        service_spec::Mode,
    },
};
use std::collections::BTreeSet;

/// Mounts the kept volumes of each service's first slot in its `pre_start` steps, and in the services that have it in
/// `volumes_from`. `deployed` has the services before the deployment.
pub fn share(stack: &mut StackSpec, project: &Project, deployed: &[ServiceSpec]) {
    let mut sharing = Sharing { stack, project, deployed, done: BTreeSet::new() };
    project.services.keys().for_each(|key| sharing.inherit(key));
}

struct Sharing<'a> {
    stack: &'a mut StackSpec,
    project: &'a Project,
    deployed: &'a [ServiceSpec],
    done: BTreeSet<&'a str>,
}

impl<'a> Sharing<'a> {
    /// Gives a service the volumes of its sources, after they have got those of theirs.
    fn inherit(&mut self, key: &'a str) {
        let Some(service) = self.project.services.get(key).filter(|_| self.done.insert(key)) else { return };
        if let Some(step) = &service.step_of {
            self.inherit(&step.service);
            // As in Compose, a step does not get the volumes of a scaled service.
            if self.spec(&step.service).is_some_and(|spec| has_one_replica(spec)) {
                let options = VolumeOptions { no_copy: !step.shares_image, ..Default::default() };
                self.copy(&step.service, key, false, &options, true);
            }
            return;
        }
        for source in service.volumes_from.iter().rev() {
            self.inherit(&source.service);
            let options = VolumeOptions { no_copy: true, ..Default::default() };
            self.copy(&source.service, key, source.read_only, &options, false);
        }
    }

    /// At the same target, only a volume of the image gives way; in a step, so does the file's mount that it has from its service.
    fn copy(&mut self, from: &str, to: &str, read_only: bool, options: &VolumeOptions, is_step: bool) {
        let (project, deployed, stack) = (self.project, self.deployed, self.stack.name.clone());
        // A global service has no first slot.
        let Some(owner) = self.spec(from).filter(|it| matches!(it.mode, None | Some(Mode::Replicated(_))))
        else {
            return;
        };
        let before = deployed.iter().find(|it| it.name == owner.name);
        // A volume that another service has written to first would not take over the data of the old task.
        let awaits_adoption = |mount: &Mount| {
            is_adopted(mount) && before.into_iter().flat_map(kept).all(|it| it.source != mount.source)
        };
        let is_anonymous = |mount: &&Mount| match mount.anonymous_origin() {
            Some(_) => !awaits_adoption(mount),
            None => project
                .services
                .keys()
                .any(|key| mount.source.starts_with(&format!("{}.1_", scoped(&stack, key)))),
        };
        for shared in mounts_of(owner).iter().filter(is_anonymous).cloned().collect::<Vec<_>>() {
            let Some(mounts) = self.spec(to).map(mounts_mut) else { return };
            let gives_way = |mount: &Mount| match mount.anonymous_origin() {
                Some(origin) => origin == FROM_IMAGE || is_step && origin == FROM_FILE,
                None => is_step && mount.kind() == Kind::Volume && mount.source.is_empty(),
            };
            if mounts.iter().any(|it| is_same_target(&it.target, &shared.target) && !gives_way(it)) {
                continue;
            }
            mounts.retain(|it| !is_same_target(&it.target, &shared.target));
            // The image's volumes stay last.
            let index = mounts.iter().take_while(|it| it.anonymous_origin() != Some(FROM_IMAGE)).count();
            let (source, read_only) = (in_first_slot(&shared.source), read_only || shared.read_only);
            mounts
                .insert(index, Mount { source, read_only, volume: Some(options.clone()), ..shared.clone() });
            let own = self.spec(from).map(mounts_mut).into_iter().flatten();
            for mount in own.filter(|it| **it == shared && it.anonymous_origin().is_some()) {
                mount
                    .volume
                    .get_or_insert_default()
                    .labels
                    .insert(INHERITED_LABEL.to_owned(), "true".to_owned());
            }
        }
    }

    fn spec(&mut self, key: &str) -> Option<&mut ServiceSpec> {
        super::spec::spec_of(self.stack, key)
    }
}

fn has_one_replica(spec: &ServiceSpec) -> bool {
    spec.autoscale.is_none()
        && spec.mode.as_ref().is_none_or(|mode| matches!(mode, Mode::Replicated(it) if it.replicas <= 1))
}

fn mounts_mut(spec: &mut ServiceSpec) -> &mut Vec<Mount> {
    &mut spec.task.get_or_insert_default().container.get_or_insert_default().mounts
}

/// Returns the notices about volumes that the services start or stop keeping.
pub fn notices(before: &[ServiceSpec], after: &[&ServiceSpec]) -> Vec<Notice> {
    let has = |spec: &ServiceSpec, mount: &Mount| {
        mounts_of(spec).iter().any(|it| in_first_slot(&it.source) == in_first_slot(&mount.source))
    };
    let (mut notices, mut added, mut example) = (Vec::new(), Vec::new(), None);
    for &spec in after {
        let service = &spec.name;
        let old = before.iter().find(|it| it.name == *service);
        for mount in kept(spec).filter(|mount| old.is_none_or(|old| !has(old, mount))) {
            added.push(format!("  {service} keeps {} in {}", mount.target, in_first_slot(&mount.source)));
            example = example.or(Some(mount));
        }
        for mount in old.into_iter().flat_map(kept).filter(|mount| !has(spec, mount)) {
            let (target, volume) = (&mount.target, in_first_slot(&mount.source));
            notices.push(Notice::Warning(format!(
                "service {service} no longer mounts its anonymous volume at {target}: the data stays in {volume} until you run \
                 `shoal volume rm --force --node NODE {volume}`"
            )));
        }
    }
    notices.extend(example.map(|mount| {
        let (list, target, volume) = (added.join("\n"), &mount.target, in_first_slot(&mount.source));
        Notice::Note(format!(
            "anonymous volumes are kept, and tie their task to its node once it writes to them:\n{list}\n\
             To name one, mount `KEY:{target}` and declare `volumes: {{KEY: {{name: {volume}}}}}`\n\
             To discard one with each task, mount `{{type: volume, target: {target}, x-anywhere: true}}`"
        ))
    }));
    notices
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{
        kept_volumes::{Inputs, named},
        model::anonymous_volumes::{UNREAD_LABEL, source},
        wire::service_spec::Replicated,
    };

    fn site(mounts: &[&str]) -> ServiceSpec {
        let mut spec = ServiceSpec { name: "site".to_owned(), ..Default::default() };
        spec.task.get_or_insert_default().container.get_or_insert_default().mounts =
            mounts.iter().map(|it| crate::parse::mount::parse(it).unwrap()).collect();
        spec
    }

    fn inputs(declared: &[String]) -> Inputs<'_> {
        Inputs { may_add: true, declared, ..Default::default() }
    }

    #[test]
    fn volumes_are_kept_unless_they_are_covered_temporary_or_opted_out() {
        let file =
            site(&["dst=/file", "src=db,dst=/db", "dst=/cache,volume-label=shoal.anywhere=true", "dst=/tmp"]);
        let declared = ["/db/", "/db/data/", "/cache", "/run/app", "relative"].map(String::from);
        let spec = named(&file, &inputs(&declared));
        assert_eq!(kept(&spec).map(|it| it.target.as_str()).collect::<Vec<_>>(), ["/file", "/db/data"]);
        assert_eq!((notices(&[], &[&spec]).len(), mounts_of(&spec).len()), (1, 5));
    }

    #[test]
    fn a_kept_volume_survives_scaling_and_an_unreadable_image() {
        let deployed = named(&site(&[]), &inputs(&["/data".to_owned()]));
        let scaled = ServiceSpec { mode: Some(Mode::Replicated(Replicated { replicas: 2 })), ..site(&[]) };
        let spec = named(&scaled, &Inputs { deployed: Some(&deployed), ..Default::default() });
        assert_eq!(mounts_of(&spec), mounts_of(&deployed));
        assert!(notices(&[deployed], &[&spec]).is_empty());
    }

    #[test]
    fn a_service_is_marked_until_its_image_has_been_read() {
        let (read, unreadable) = (inputs(&[]), Inputs { is_unreadable: true, ..inputs(&[]) });
        let (plain, marked) = (named(&site(&[]), &read), named(&site(&[]), &unreadable));
        let mut other_image = site(&[]);
        other_image.task.get_or_insert_default().container.get_or_insert_default().image = "old".to_owned();
        for (deployed, inputs, expected) in [
            (None, unreadable, true),
            (Some(&other_image), unreadable, true),
            (Some(&marked), unreadable, true),
            (Some(&marked), Inputs::default(), true),
            (Some(&marked), read, false),
            (Some(&plain), unreadable, false),
        ] {
            let inputs = Inputs { deployed, ..inputs };
            assert_eq!(named(&site(&[]), &inputs).labels.contains_key(UNREAD_LABEL), expected, "{inputs:?}");
        }
        assert_eq!(named(&marked, &read), plain);
    }

    #[test]
    fn only_a_volume_that_the_deployed_task_has_is_adopted() {
        let (deployed, declared) = (site(&[]), ["/a", "/b"].map(String::from));
        let inputs =
            Inputs { deployed: Some(&deployed), declared_before: Some(&declared[..1]), ..inputs(&declared) };
        let spec = named(&deployed, &inputs);
        assert_eq!(kept(&spec).map(is_adopted).collect::<Vec<_>>(), [true, false]);
    }

    #[test]
    fn a_recreated_service_gets_the_newest_generation_and_a_renewal_the_next() {
        let existing = [1, 2].map(|number| in_first_slot(&source("site", "/data", number)));
        for (renews, number) in [(false, 2), (true, 3)] {
            let spec = named(&site(&["dst=/data"]), &Inputs { existing: &existing, renews, ..inputs(&[]) });
            assert_eq!(mounts_of(&spec)[0].source, source("site", "/data", number));
        }
    }
}
