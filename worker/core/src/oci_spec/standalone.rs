//! The parts of an OCI spec that come from the options of a standalone container. Cgroup settings are in [`super::cgroup_options`].

use super::{HOSTNAME_MAX, ImageConfig, SpecError, built, mounts::CGROUP_MOUNT, process};
use oci_spec::runtime::{LinuxNamespaceBuilder, LinuxNamespaceType, Spec};
use proto::model::{ContainerSpec, TaskId, standalone::ContainerOptions};
use std::path::{Path, PathBuf};

/// The length of the ID's prefix that Docker shows.
const SHORT_ID: usize = 12;

/// The namespaces of other containers that a container joins, by path.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct JoinedNamespaces {
    /// The PID namespace.
    pub pid: Option<PathBuf>,
    /// The IPC namespace.
    pub ipc: Option<PathBuf>,
}

/// Returns the host name of a container that sets none: its short ID, by which it can look itself up.
pub fn default_hostname(id: TaskId) -> String {
    id.to_string().chars().take(SHORT_ID).collect()
}

/// Returns a container's spec with its effective host name and environment. `inherited_hostname` is that of the node or the
/// container whose network it shares. `link_env` has the variables of its links.
pub fn effective_container(
    id: TaskId,
    container: &ContainerSpec,
    options: &ContainerOptions,
    inherited_hostname: Option<String>,
    link_env: Vec<String>,
) -> ContainerSpec {
    let hostname = container.hostname.clone().filter(|name| !name.is_empty()).or(inherited_hostname);
    // A name without `=` removes the variable.
    let env = link_env.into_iter().chain(options.unset_env.iter().chain(&container.env).cloned());
    ContainerSpec {
        hostname: Some(hostname.unwrap_or_else(|| default_hostname(id))),
        env: env.collect(),
        ..container.clone()
    }
}

/// Returns the variables that a container gets from its image and its own settings, as Docker's `Config.Env` has them.
pub fn configured_env(
    container: &ContainerSpec,
    image: &ImageConfig,
    options: &ContainerOptions,
) -> Result<Vec<String>, SpecError> {
    let mut env = Vec::new();
    for variable in image.env.iter().chain(&options.unset_env).chain(&container.env) {
        process::set_variable(&mut env, variable)?;
    }
    Ok(env)
}

/// Returns a container's command line and working directory.
pub fn command(container: &ContainerSpec, image: &ImageConfig) -> Result<(Vec<String>, PathBuf), SpecError> {
    Ok((process::args(container, image)?, process::workdir(container, image)?))
}

/// Rejects a container that could never start, and returns warnings about options that have no effect.
pub fn check(
    container: &ContainerSpec,
    image: &ImageConfig,
    options: &ContainerOptions,
) -> Result<Vec<String>, SpecError> {
    process::args(container, image)?;
    configured_env(container, image, options)?;
    for (option, paths) in
        [("MaskedPaths", &options.masked_paths), ("ReadonlyPaths", &options.readonly_paths)]
    {
        if let Some(path) = paths.iter().flatten().find(|path| !path.starts_with('/') || path.contains('\0'))
        {
            return Err(SpecError::InvalidOption {
                option,
                reason: format!("{path:?} is not an absolute path"),
            });
        }
    }
    let domain = &options.domainname;
    if domain.len() > HOSTNAME_MAX || domain.contains(|c: char| c.is_whitespace() || c.is_control()) {
        let reason = format!("expected at most {HOSTNAME_MAX} bytes without white space");
        return Err(SpecError::InvalidOption { option: "--domainname", reason });
    }
    let is_ignored = container.confinement.host_uts && !domain.is_empty();
    Ok(is_ignored.then(|| "--domainname is ignored with --uts host".to_owned()).into_iter().collect())
}

/// Replaces the namespaces of a spec with those that its container joins.
pub fn join(spec: &mut Spec, joined: &JoinedNamespaces) {
    let Some(linux) = spec.linux_mut() else { return };
    for (kind, path) in [(LinuxNamespaceType::Pid, &joined.pid), (LinuxNamespaceType::Ipc, &joined.ipc)] {
        let Some(path) = path else { continue };
        let namespaces = linux.namespaces_mut().get_or_insert_default();
        namespaces.retain(|namespace| namespace.typ() != kind);
        namespaces.push(built(LinuxNamespaceBuilder::default().typ(kind).path(path.clone()).build()));
    }
}

/// Adds the domain name, and the masked and read-only paths to a spec.
pub fn apply(spec: &mut Spec, container: &ContainerSpec, options: &ContainerOptions) {
    set_domainname(spec, container, &options.domainname);
    let Some(linux) = spec.linux_mut() else { return };
    if let Some(paths) = &options.masked_paths {
        linux.set_masked_paths(Some(paths.clone()));
    }
    if let Some(paths) = &options.readonly_paths {
        // The cgroups stay read-only, or the container could lift its limits.
        let read_only = linux.readonly_paths_mut().get_or_insert_default();
        read_only.retain(|path| Path::new(path).starts_with(CGROUP_MOUNT));
        read_only.extend(paths.iter().cloned());
    }
}

/// Sets the domain name, unless it is empty or the container has the node's UTS namespace.
pub fn set_domainname(spec: &mut Spec, container: &ContainerSpec, name: &str) {
    let confinement = &container.confinement;
    let domain = Some(name.to_owned()).filter(|name| !name.is_empty() && !confinement.host_uts);
    spec.set_domainname(domain.clone());
    let Some(linux) = spec.linux_mut() else { return };
    if let Some(domain) = domain.filter(|_| confinement.runtime.is_some()) {
        // runc before 1.2 ignores the spec's field.
        linux.sysctl_mut().get_or_insert_default().entry("kernel.domainname".to_owned()).or_insert(domain);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn strings(list: &[&str]) -> Vec<String> {
        list.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn the_host_name_is_the_requested_one_then_the_inherited_one_then_the_ids_prefix() {
        let id = TaskId::from_bits(u128::MAX / 3);
        let hostname = |requested: Option<&str>, inherited: Option<&str>| {
            let container = ContainerSpec { hostname: requested.map(str::to_owned), ..Default::default() };
            let inherited = inherited.map(str::to_owned);
            effective_container(id, &container, &Default::default(), inherited, Vec::new()).hostname.unwrap()
        };
        assert_eq!([hostname(Some("web"), Some("node")), hostname(None, Some("node"))], ["web", "node"]);
        assert_eq!(hostname(None, None), id.to_string()[..12]);
    }

    #[test]
    fn unset_variables_are_removed_from_the_images() {
        let image = ImageConfig { env: strings(&["A=1", "B=2"]), ..Default::default() };
        let container = ContainerSpec { env: strings(&["C=3"]), ..Default::default() };
        let options = ContainerOptions { unset_env: strings(&["A", "D"]), ..Default::default() };
        assert_eq!(configured_env(&container, &image, &options).unwrap(), ["B=2", "C=3"]);
    }

    #[test]
    fn custom_paths_replace_the_defaults_but_cgroups_stay_read_only() {
        let mut spec = Spec::default();
        let linux = spec.linux_mut().as_mut().unwrap();
        linux.set_readonly_paths(Some(strings(&["/proc/sys", "/sys/fs/cgroup/cpu"])));
        let (masked_paths, readonly_paths) = (Some(Vec::new()), Some(strings(&["/etc"])));
        let options = ContainerOptions { masked_paths, readonly_paths, ..Default::default() };
        let joined = JoinedNamespaces { pid: Some("/proc/7/ns/pid".into()), ipc: None };
        apply(&mut spec, &ContainerSpec::default(), &options);
        join(&mut spec, &joined);
        let linux = spec.linux().as_ref().unwrap();
        assert_eq!(linux.masked_paths(), &Some(Vec::new()));
        assert_eq!(linux.readonly_paths(), &Some(strings(&["/sys/fs/cgroup/cpu", "/etc"])));
        let pids = linux.namespaces().iter().flatten().filter(|it| it.typ() == LinuxNamespaceType::Pid);
        assert_eq!(pids.map(|it| it.path().clone()).collect::<Vec<_>>(), [joined.pid]);
    }

    #[test]
    fn a_relative_path_and_a_domain_name_with_a_line_break_are_rejected() {
        let image = ImageConfig { cmd: strings(&["sh"]), ..Default::default() };
        for options in [
            ContainerOptions { masked_paths: Some(strings(&["proc"])), ..Default::default() },
            ContainerOptions { domainname: "a\nb".into(), ..Default::default() },
        ] {
            let checked = check(&ContainerSpec::default(), &image, &options);
            assert!(matches!(checked, Err(SpecError::InvalidOption { .. })), "{checked:?}");
        }
    }
}
