//! The spec of a single container, from the options of `run`: that of a service of one task.

use super::{Surroundings, create, each, given};
use crate::{
    args::{
        run::RunArgs,
        service::{CreateArgs, ProcessArgs, TaskArgs, WaitArgs},
    },
    parse::{bind, entrypoint, number, tmpfs},
};
use proto::{
    model::{Alias, Problems},
    wire::{ServiceSpec, TaskSpec},
};
use std::path::Path;

/// What an option is called here that `service create` has under another name.
const NAMES: [(&str, &str); 6] = [
    ("--container-label", "--label"),
    ("--group", "--group-add"),
    ("--host", "--add-host"),
    ("--limit-cpu", "--cpus"),
    ("--limit-memory", "--memory"),
    ("--limit-pids", "--pids-limit"),
];

/// Makes the spec, or says everything that is wrong. Without `--name` its name is empty. Relative paths begin in `folder`.
pub fn run(args: &RunArgs, folder: &Path, surroundings: &Surroundings) -> Result<ServiceSpec, Problems> {
    let mut problems = Problems::default();
    refuse_missing(args, &mut problems);
    let volume = |text: &str| match text.starts_with('.') {
        true => bind::parse(&format!("{}/{text}", folder.display())),
        false => bind::parse(text),
    };
    let volumes = each(&mut problems, "--volume", &args.volumes, volume);
    let memory = each(&mut problems, "--tmpfs", &args.tmpfs, tmpfs::parse);
    let grace = given(&mut problems, "--stop-timeout", &args.stop_timeout, number::count);
    match create(&as_service(args), surroundings) {
        Ok(mut spec) => {
            let task = spec.task.get_or_insert_default();
            name(&args.network_aliases, task, &mut problems);
            let container = task.container.get_or_insert_default();
            container.mounts.extend(volumes.into_iter().chain(memory));
            container.stop_grace_period_ms = grace.map(|seconds| u64::from(seconds) * 1000);
            // Of a service it would mean the image's own, as with docker.
            if args.container.entrypoint.is_some() && container.entrypoint.is_empty() {
                problems.take("--entrypoint", entrypoint::leave_out(container));
            }
            problems.finish(spec)
        }
        Err(more) => {
            problems.0.extend(more.0.into_iter().map(|mut problem| {
                if let Some((_, name)) = NAMES.iter().find(|(name, _)| *name == problem.field) {
                    problem.field = (*name).to_owned();
                }
                problem
            }));
            Err(problems)
        }
    }
}

/// What docker has and this has not yet.
fn refuse_missing(args: &RunArgs, problems: &mut Problems) {
    if args.restart.as_deref().is_some_and(|policy| policy != "no") {
        problems.add("--restart", "standalone containers are not restarted: use 'shoal service create'");
    }
}

/// Gives the container its names in the first network, as docker does.
fn name(names: &[String], task: &mut TaskSpec, problems: &mut Problems) {
    let names = each(problems, "--network-alias", names, str::parse::<Alias>);
    match task.attachments.first_mut() {
        Some(first) => first.aliases.extend(names.iter().map(Alias::to_string)),
        None if names.is_empty() => {}
        None => problems.add("--network-alias", "aliases require a cluster network: add --network NETWORK"),
    }
}

fn as_service(args: &RunArgs) -> CreateArgs {
    let networks = args.networks.iter().map(|name| match name.as_str() {
        "default" => "bridge".to_owned(),
        _ => name.clone(),
    });
    CreateArgs {
        name: args.name.clone(),
        labels: Vec::new(),
        container_labels: args.labels.clone(),
        mode: "replicated".to_owned(),
        container: args.lists.clone(),
        groups: args.groups.clone(),
        hosts: args.hosts.clone(),
        secrets: Vec::new(),
        configs: Vec::new(),
        constraints: Vec::new(),
        preferences: Vec::new(),
        generic_resources: Vec::new(),
        publish: args.publish.clone(),
        networks: networks.collect(),
        task: TaskArgs {
            container: args.container.clone(),
            limit_cpu: args.cpus.clone(),
            limit_memory: args.memory.clone(),
            limit_pids: args.pids_limit.clone(),
            process: ProcessArgs { init: args.init, tty: Some(args.tty), ..Default::default() },
            ..Default::default()
        },
        wait: WaitArgs { detach: None, quiet: false },
        image_and_command: args.image_and_command.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use clap::Parser;
    use proto::wire::mount::Kind;
    use std::io;

    fn made(line: &str) -> Result<ServiceSpec, Problems> {
        let words = crate::parse::words::split(line).unwrap();
        let full = ["shoal", "run"].map(String::from).into_iter().chain(words);
        let Command::Run(args) = Cli::try_parse_from(full).unwrap().command else { panic!("not a run") };
        let read_file = |_: &str| Err(io::ErrorKind::NotFound.into());
        run(&args, Path::new("/home"), &Surroundings { read_file: &read_file, variable: &|_| None })
    }

    #[test]
    fn dockers_options_make_the_spec_of_one_task() {
        let spec = made(
            "-it --name web -v data:/data -v ./conf:/etc/app:ro --tmpfs /tmp:mode=700 -m 64m -p 8080:80 -e A=b --stop-timeout 3 \
             nginx nginx -g x",
        )
        .unwrap();
        assert_eq!((spec.name.as_str(), spec.ports[0].published), ("web", 8080));
        let task = spec.task.unwrap();
        assert_eq!(task.limits.unwrap().memory_bytes, 64 << 20);
        let container = task.container.unwrap();
        let mounts: Vec<_> =
            container.mounts.iter().map(|mount| (mount.kind(), mount.source.as_str())).collect();
        assert_eq!(mounts, [(Kind::Volume, "data"), (Kind::Bind, "/home/./conf"), (Kind::Tmpfs, "")]);
        assert_eq!(container.mounts[2].tmpfs_mode, Some(0o700));
        assert_eq!((container.args, container.tty), (["nginx", "-g", "x"].map(String::from).into(), true));
        assert_eq!((container.env, container.stop_grace_period_ms), (vec!["A=b".to_owned()], Some(3000)));
    }

    #[test]
    fn an_empty_entrypoint_leaves_the_images_out() {
        let container = |line: &str| {
            let container = made(line)?.task.unwrap().container.unwrap();
            Ok::<_, Problems>((container.entrypoint.join(" "), container.args.join(" ")))
        };
        assert_eq!(container("--entrypoint '' nginx sh -c x").unwrap(), ("sh -c x".into(), String::new()));
        assert_eq!(container("--entrypoint 'sh -c' nginx x").unwrap(), ("sh -c".into(), "x".into()));
        let refused = container("--entrypoint '' nginx").unwrap_err().to_string();
        assert!(refused.starts_with("--entrypoint: ") && refused.contains("after the image"), "{refused}");
    }

    #[test]
    fn what_is_wrong_or_missing_is_told_at_once_in_the_words_of_this_command() {
        let problems = made("--restart always --memory 5x -v a:b:c:d nginx").unwrap_err();
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["--restart", "--volume", "--memory"]);
        assert!(made("--restart no --network default nginx").is_ok());
    }

    #[test]
    fn a_container_is_in_networks_of_the_cluster_and_has_its_aliases_in_the_first() {
        let spec = made("--network front --network name=back,alias=db --network-alias www nginx").unwrap();
        let attachments = spec.task.unwrap().attachments;
        let attachments: Vec<_> =
            attachments.iter().map(|it| (it.network.as_str(), it.aliases.join(" "))).collect();
        assert_eq!(attachments, [("front", "www".to_owned()), ("back", "db".to_owned())]);
        for bad in ["--network-alias www nginx", "--network host --network front nginx"] {
            assert_eq!(made(bad).unwrap_err().0.len(), 1, "{bad}");
        }
    }
}
