//! Passwords of volumes: most people are not shown them, and may leave them as they are all the same.

use proto::model::{Mount, MountKind, ServiceSpec, VolumeOptions};

/// Puts the passwords that a service has in the place of what people are told of them. They are for the servers that they were
/// given for, and go to no other ones.
pub(super) fn keep(present: &ServiceSpec, spec: &mut ServiceSpec) {
    let known: Vec<&VolumeOptions> = present.task.container.mounts.iter().filter_map(options).collect();
    for mount in &mut spec.task.container.mounts {
        let MountKind::Volume { options: asked, .. } = &mut mount.kind else { continue };
        let is_meant = |known: &&&VolumeOptions| {
            let told = known.without_passwords();
            (&told.device, &told.plugin) == (&asked.device, &asked.plugin)
        };
        if let Some(meant) = known.iter().find(is_meant) {
            (asked.device, asked.plugin) = (meant.device.clone(), meant.plugin.clone());
        }
    }
}

fn options(mount: &Mount) -> Option<&VolumeOptions> {
    match &mount.kind {
        MountKind::Volume { options, .. } => Some(options),
        MountKind::Bind { .. } | MountKind::Tmpfs { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, service};
    use proto::model::VolumeDevice;

    fn share(source: &str, options: &str) -> MountKind {
        let device = VolumeDevice { kind: "cifs".into(), source: source.into(), options: options.into() };
        let options = VolumeOptions { device: Some(device), ..VolumeOptions::default() };
        MountKind::Volume { name: Some("nas".into()), options }
    }

    #[test]
    fn who_gives_back_what_is_told_of_a_password_keeps_it_but_only_for_the_same_server() {
        let mut harness = TestHarness::new();
        let web = harness.create(service("web").mount(share("//nas/a", "username=me,password=secret")));
        let mut update = |source: &str, options: &str| {
            harness.update(web, |spec| spec.task.container.mounts[0].kind = share(source, options));
            harness.service(web).spec.task.container.mounts[0].kind.clone()
        };
        let told = "username=me,password=***";
        assert_eq!(update("//nas/a", told), share("//nas/a", "username=me,password=secret"));
        assert_eq!(update("//evil/a", told), share("//evil/a", told));
    }
}
