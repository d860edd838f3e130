//! The main process of a container: command, environment, working directory, user.

use super::{Identity, ImageConfig, OfNode, SpecError, SpecInput, built, capabilities};
use oci_spec::runtime::{
    Capabilities, Capability, LinuxCapabilities, LinuxCapabilitiesBuilder, PosixRlimit, PosixRlimitBuilder,
    PosixRlimitType, Process, ProcessBuilder, User, UserBuilder,
};
use proto::model::{Confinement, ContainerSpec, Ulimit, confinement::UNCONFINED};
use std::path::PathBuf;

/// Where programs are looked for if the image does not say.
pub const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// New files are not writable by others, whatever the daemon's own mask is.
const UMASK: u32 = 0o022;
/// `RLIM_INFINITY` of the kernel.
const UNLIMITED: u64 = u64::MAX;

pub(super) fn process(input: &SpecInput, hostname: &str) -> Result<Process, SpecError> {
    let SpecInput { container, image, identity, .. } = input;
    let confinement = &container.confinement;
    let all = ["ALL".to_owned()];
    let added = if confinement.privileged { &all } else { container.cap_add.as_slice() };
    let chosen = capabilities::choose(added, &container.cap_drop, input.available_capabilities)?;
    let process = ProcessBuilder::default()
        .terminal(container.tty)
        .user(user_of(identity))
        .args(args(container, image)?)
        .env(env(container, image, hostname, &identity.home)?)
        .cwd(workdir(container, image)?)
        .capabilities(held(&chosen))
        .oom_score_adj(oom_score_adj(container, input.available_capabilities)?);
    let mut process = built(process.build());
    process.set_rlimits(
        (!container.ulimits.is_empty()).then(|| container.ulimits.iter().filter_map(rlimit).collect()),
    );
    // Absent, not false: to the runtime, a value of any kind means that the filter is loaded after the
    // capabilities are dropped, which then is not permitted.
    process.set_no_new_privileges(confinement.security.no_new_privileges.then_some(true));
    process.set_apparmor_profile(apparmor_profile(confinement, input.of_node));
    Ok(process)
}

/// The profile that was asked for, else the node's usual one, from which privileged containers are free.
fn apparmor_profile(confinement: &Confinement, of_node: &OfNode) -> Option<String> {
    match confinement.security.apparmor.as_deref() {
        Some(UNCONFINED) => None,
        Some(asked) => Some(asked.to_owned()),
        None if confinement.privileged => None,
        None => of_node.apparmor.clone(),
    }
}

/// A process that holds these capabilities. Nothing is inheritable or ambient, so one that is not root loses all of it at its
/// first exec.
pub(super) fn held(chosen: &[Capability]) -> LinuxCapabilities {
    let chosen = || chosen.iter().copied().collect::<Capabilities>();
    let held = LinuxCapabilitiesBuilder::default()
        .bounding(chosen())
        .effective(chosen())
        .permitted(chosen())
        .inheritable(Capabilities::new())
        .ambient(Capabilities::new());
    built(held.build())
}

/// The user that a process runs as.
pub(super) fn user_of(identity: &Identity) -> User {
    // The primary group is repeated among the additional ones: with an empty list the daemon's own would stay.
    let groups: Vec<u32> = std::iter::once(identity.gid).chain(identity.groups.iter().copied()).collect();
    let user =
        UserBuilder::default().uid(identity.uid).gid(identity.gid).umask(UMASK).additional_gids(groups);
    built(user.build())
}

fn oom_score_adj(container: &ContainerSpec, available: &[Capability]) -> Result<i32, SpecError> {
    let score = container.oom_score_adj;
    match score < 0 && !available.contains(&Capability::SysResource) {
        true => Err(SpecError::OomScore { score }),
        false => Ok(score),
    }
}

/// The kernel's word for a limit; every name that is checked has one.
fn rlimit(limit: &Ulimit) -> Option<PosixRlimit> {
    use PosixRlimitType::*;
    let typ = match limit.name() {
        "core" => RlimitCore,
        "cpu" => RlimitCpu,
        "data" => RlimitData,
        "fsize" => RlimitFsize,
        "locks" => RlimitLocks,
        "memlock" => RlimitMemlock,
        "msgqueue" => RlimitMsgqueue,
        "nice" => RlimitNice,
        "nofile" => RlimitNofile,
        "nproc" => RlimitNproc,
        "rss" => RlimitRss,
        "rtprio" => RlimitRtprio,
        "rttime" => RlimitRttime,
        "sigpending" => RlimitSigpending,
        "stack" => RlimitStack,
        _ => return None,
    };
    let number = |value: Option<u64>| value.unwrap_or(UNLIMITED);
    let limit = PosixRlimitBuilder::default().typ(typ).soft(number(limit.soft())).hard(number(limit.hard()));
    Some(built(limit.build()))
}

pub(super) fn args(container: &ContainerSpec, image: &ImageConfig) -> Result<Vec<String>, SpecError> {
    let args = if container.entrypoint == [""] {
        if container.args.is_empty() { image.cmd.clone() } else { container.args.clone() }
    } else if !container.entrypoint.is_empty() {
        // The image's command holds arguments for the image's own entrypoint.
        [&container.entrypoint[..], &container.args[..]].concat()
    } else if !container.args.is_empty() {
        [&image.entrypoint[..], &container.args[..]].concat()
    } else {
        [&image.entrypoint[..], &image.cmd[..]].concat()
    };
    match args.first() {
        None => Err(SpecError::NoCommand { image: container.image.clone() }),
        Some(program) if program.is_empty() => Err(SpecError::EmptyProgram),
        Some(_) => no_nul("argument", args),
    }
}

/// Later values replace earlier ones in place; a name without `=` in the spec takes the variable away.
fn env(
    container: &ContainerSpec,
    image: &ImageConfig,
    hostname: &str,
    home: &str,
) -> Result<Vec<String>, SpecError> {
    let mut merged = vec![format!("PATH={DEFAULT_PATH}"), format!("HOSTNAME={hostname}")];
    if container.tty {
        merged.push("TERM=xterm".to_owned());
    }
    for variable in image.env.iter().chain(&container.env) {
        set_variable(&mut merged, variable)?;
    }
    if !merged.iter().any(|variable| variable.starts_with("HOME=")) {
        merged.push(format!("HOME={home}"));
    }
    no_nul("environment variable", merged)
}

/// Sets a variable, in the place of an earlier one; a name without `=` takes it away.
pub(super) fn set_variable(env: &mut Vec<String>, variable: &str) -> Result<(), SpecError> {
    let (name, is_assigned) = match variable.split_once('=') {
        Some((name, _)) => (name, true),
        None => (variable, false),
    };
    if name.is_empty() {
        return Err(SpecError::Variable { text: variable.to_owned() });
    }
    let same = |other: &String| other.split_once('=').is_some_and(|(known, _)| known == name);
    match (env.iter().position(same), is_assigned) {
        (Some(place), true) => variable.clone_into(&mut env[place]),
        (Some(place), false) => drop(env.remove(place)),
        (None, true) => env.push(variable.to_owned()),
        (None, false) => {}
    }
    Ok(())
}

pub(super) fn workdir(container: &ContainerSpec, image: &ImageConfig) -> Result<PathBuf, SpecError> {
    match (&container.workdir, &image.workdir) {
        (Some(path), _) if path.starts_with('/') => Ok(path.into()),
        (Some(path), _) => Err(SpecError::Workdir { path: path.clone() }),
        // Old images have it relative to the root.
        (None, Some(path)) => Ok(PathBuf::from("/").join(path)),
        (None, None) => Ok("/".into()),
    }
}

pub(super) fn no_nul(what: &'static str, texts: Vec<String>) -> Result<Vec<String>, SpecError> {
    match texts.iter().find(|text| text.contains('\0')) {
        Some(text) => Err(SpecError::Nul { what, text: text.replace('\0', "\\0") }),
        None => Ok(texts),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(list: &[&str]) -> Vec<String> {
        list.iter().map(|text| text.to_string()).collect()
    }

    fn image() -> ImageConfig {
        ImageConfig {
            entrypoint: texts(&["/entry"]),
            cmd: texts(&["serve"]),
            env: texts(&["LANG=C", "MODE=image"]),
            ..Default::default()
        }
    }

    fn args_of(entrypoint: &[&str], given: &[&str]) -> Vec<String> {
        let container =
            ContainerSpec { entrypoint: texts(entrypoint), args: texts(given), ..Default::default() };
        args(&container, &image()).unwrap()
    }

    #[test]
    fn a_new_entrypoint_makes_the_images_command_void() {
        assert_eq!(args_of(&[], &[]), ["/entry", "serve"]);
        assert_eq!(args_of(&[], &["check"]), ["/entry", "check"]);
        assert_eq!(args_of(&["/mine"], &[]), ["/mine"]);
        assert_eq!(args_of(&["/mine"], &["check"]), ["/mine", "check"]);
        assert_eq!(args_of(&[""], &[]), ["serve"]);
        assert_eq!(args_of(&[""], &["check"]), ["check"]);
    }

    #[test]
    fn a_container_without_a_command_is_refused() {
        let nothing =
            args(&ContainerSpec { image: "scratch".into(), ..Default::default() }, &ImageConfig::default());
        assert!(matches!(nothing, Err(SpecError::NoCommand { .. })));
    }

    #[test]
    fn only_a_daemon_that_may_keeps_processes_from_being_ended() {
        let with = |oom_score_adj| ContainerSpec { oom_score_adj, ..Default::default() };
        assert_eq!(oom_score_adj(&with(-5), &[]), Err(SpecError::OomScore { score: -5 }));
        assert_eq!(oom_score_adj(&with(-5), &[Capability::SysResource]), Ok(-5));
        assert_eq!(oom_score_adj(&with(5), &[]), Ok(5));
    }

    #[test]
    fn containers_run_under_the_nodes_profile_unless_they_say_otherwise() {
        let node = OfNode { apparmor: Some("usual".into()), ..Default::default() };
        let profile = |privileged, option: Option<&str>, node: &OfNode| {
            let mut confinement = Confinement { privileged, ..Default::default() };
            option.into_iter().for_each(|option| confinement.security.set(option).unwrap());
            apparmor_profile(&confinement, node)
        };
        assert_eq!(profile(false, None, &node).as_deref(), Some("usual"));
        assert_eq!(profile(false, Some("apparmor=web"), &node).as_deref(), Some("web"));
        assert_eq!(profile(true, Some("apparmor=web"), &node).as_deref(), Some("web"));
        assert_eq!(profile(false, Some("apparmor=unconfined"), &node), None);
        assert_eq!(profile(true, None, &node), None);
        assert_eq!(profile(false, None, &OfNode::default()), None);
    }

    #[test]
    fn the_environment_is_merged_in_place() {
        let container = ContainerSpec { env: texts(&["MODE=mine", "LANG", "NEW=a=b"]), ..Default::default() };
        let merged = env(&container, &image(), "box", "/root").unwrap();
        assert_eq!(merged[1..], ["HOSTNAME=box", "MODE=mine", "NEW=a=b", "HOME=/root"]);
        assert!(merged[0].starts_with("PATH="));
    }

    #[test]
    fn a_container_with_a_terminal_knows_its_kind_unless_it_says_another() {
        let with = |env: &[&str]| ContainerSpec { tty: true, env: texts(env), ..Default::default() };
        let terms = |container| env(&container, &ImageConfig::default(), "box", "/root").unwrap()[2].clone();
        assert_eq!([terms(with(&[])), terms(with(&["TERM=dumb"]))], ["TERM=xterm", "TERM=dumb"]);
    }

    #[test]
    fn a_variable_without_a_name_or_with_a_nul_is_refused() {
        let with = |variable: &str| ContainerSpec { env: texts(&[variable]), ..Default::default() };
        assert!(matches!(env(&with("=x"), &image(), "h", "/"), Err(SpecError::Variable { .. })));
        assert!(matches!(env(&with("A=\0"), &image(), "h", "/"), Err(SpecError::Nul { .. })));
    }
}
