//! The spec of a new service, from the options of `service create`.

use super::{
    add_refused, attachments, confinement, each, given, image_updates, lists, payloads, placement, routes,
    schedule, task,
};
use crate::{
    args::service::{ContainerLists, CreateArgs},
    parse::{env, mount, publish},
};
use proto::{
    convert::check_image_reference,
    model::{Constraint, Name, PayloadKind, Preference, Problems, ServiceSpec},
    wire,
};
use std::io;

/// What a command reads beside its options.
pub struct Surroundings<'a> {
    /// Reads a file of environment variables.
    pub read_file: &'a dyn Fn(&str) -> io::Result<String>,
    /// Looks a variable up in the caller's environment.
    pub variable: &'a dyn Fn(&str) -> Option<String>,
}

/// Makes the spec, or says everything that is wrong. Without `--name` its name is empty.
pub fn create(args: &CreateArgs, surroundings: &Surroundings) -> Result<wire::ServiceSpec, Problems> {
    let mut problems = Problems::default();
    let mode = problems.take("--mode", task::mode(&args.mode));
    let mut spec = wire::ServiceSpec { mode, ..Default::default() };
    task::apply(&args.task, &mut spec, &mut problems);
    if let Some(name) = given(&mut problems, "--name", &args.name, Name::of_service) {
        spec.name = name.to_string();
    }
    lists::put_labels(&mut spec.labels, "--label", &args.labels, &mut problems);
    schedule::check_labels(&args.task, &spec.labels, &mut problems);
    let ports = each(&mut problems, "--publish", &args.publish, publish::parse);
    spec.ports = ports.into_iter().flatten().collect();
    // Never absent, which would keep the routes that a stack's service already has.
    spec.routes = Some(wire::Routes { list: routes::read("--route", &args.routes, &mut problems) });

    let task = spec.task.get_or_insert_default();
    let constraints = each(&mut problems, "--constraint", &args.constraints, str::parse::<Constraint>);
    task.constraints = constraints.iter().map(ToString::to_string).collect();
    let preferences = each(&mut problems, "--placement-pref", &args.preferences, str::parse::<Preference>);
    task.preferences = preferences.iter().map(ToString::to_string).collect();
    placement::put_generic(&mut task.generic, ("--generic-resource", &args.generic_resources), &mut problems);
    let devices = &args.container.confinement.devices;
    placement::edit_devices(&mut task.devices, &[], ("--device", devices), &mut problems);
    attachments::connect(&args.networks, task, &mut problems);

    let container = task.container.get_or_insert_default();
    let (image, command) = args.image_and_command.split_first().expect("clap requires an image");
    problems.take("IMAGE", check_image_reference(image));
    image_updates::check_image(&args.task.image, image, &mut problems);
    container.image.clone_from(image);
    container.args = command.to_vec();
    container.groups.clone_from(&args.groups);
    lists::edit_hosts(&mut container.hosts, &[], ("--host", &args.hosts), &mut problems);
    let has = &args.container;
    let (servers, searches) = (has.dns.clone(), has.dns_searches.clone());
    let dns = wire::DnsConfig { servers, searches, options: has.dns_options.clone() };
    container.dns = Some(dns).filter(|dns| *dns != wire::DnsConfig::default());
    lists::put_ulimits(&mut container.ulimits, ("--ulimit", &has.ulimits), &mut problems);
    lists::put_sysctls(&mut container.sysctls, ("--sysctl", &has.sysctls), &mut problems);
    lists::put_labels(&mut container.labels, "--container-label", &args.container_labels, &mut problems);
    lists::put_named(&mut container.env, variables(has, surroundings, &mut problems));
    container.mounts = each(&mut problems, "--mount", &has.mounts, mount::parse);
    let read_file = surroundings.read_file;
    confinement::set_lists(&has.confinement, read_file, &mut container.confinement, &mut problems);
    for (kind, uses, option, texts) in [
        (PayloadKind::Secret, &mut container.secrets, "--secret", &args.secrets),
        (PayloadKind::Config, &mut container.configs, "--config", &args.configs),
    ] {
        payloads::edit_uses(kind, uses, &[], (option, texts), &mut problems);
    }
    docker_core::service::spell_constraints(&mut spec, &args.constraints);
    add_refused(&mut problems, || {
        let name = if spec.name.is_empty() { "unnamed".to_owned() } else { spec.name.clone() };
        let mut spec = wire::ServiceSpec { name, ..spec.clone() };
        // Names of networks, secrets and configs are checked already, and only the managers know what they stand for.
        let task = spec.task.get_or_insert_default();
        task.attachments.clear();
        let container = task.container.get_or_insert_default();
        (container.secrets, container.configs) = Default::default();
        ServiceSpec::try_from(spec)
    });
    problems.finish(spec)
}

/// Those of the files first, so that an option overrides what a file says.
fn variables(args: &ContainerLists, surroundings: &Surroundings, problems: &mut Problems) -> Vec<String> {
    let mut variables = Vec::new();
    for path in &args.env_files {
        let read = (surroundings.read_file)(path);
        let text = read.map_err(|why| env::EnvError::Read { path: path.into(), why });
        if let Some(text) = problems.take("--env-file", text) {
            variables.extend(problems.take_all("--env-file", env::file(path, &text, surroundings.variable)));
        }
    }
    let given = each(problems, "--env", &args.env, |text| env::variable(text, surroundings.variable));
    variables.extend(given.into_iter().flatten());
    variables
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command, service::ServiceCommand};
    use clap::Parser;
    use proto::wire::service_spec::Mode;

    fn created(line: &str) -> Result<wire::ServiceSpec, Problems> {
        let words = crate::parse::words::split(line).unwrap();
        let full = ["shoal", "service", "create"].map(String::from).into_iter().chain(words);
        let Command::Service(ServiceCommand::Create(args)) = Cli::try_parse_from(full).unwrap().command
        else {
            panic!("not a service create");
        };
        let read_file = |path: &str| match path {
            "app.env" => Ok("A=file\nB=file\n".to_owned()),
            _ => Err(io::Error::from(io::ErrorKind::NotFound)),
        };
        let variable = |name: &str| (name == "HOME").then(|| "/root".to_owned());
        create(&args, &Surroundings { read_file: &read_file, variable: &variable })
    }

    #[test]
    fn what_follows_the_image_is_the_command() {
        let spec = created("--name web -q nginx:1.27 nginx -g 'daemon off;' --replicas 3").unwrap();
        let container = spec.task.unwrap().container.unwrap();
        assert_eq!(container.image, "nginx:1.27");
        assert_eq!(container.args, ["nginx", "-g", "daemon off;", "--replicas", "3"]);
        assert_eq!(spec.mode, Some(Mode::Replicated(wire::service_spec::Replicated { replicas: 1 })));
    }

    #[test]
    fn a_variable_given_as_option_overrides_the_file() {
        let spec = created("--env-file app.env -e A=option -e HOME -e UNSET nginx").unwrap();
        assert_eq!(spec.task.unwrap().container.unwrap().env, ["A=option", "B=file", "HOME=/root"]);
    }

    #[test]
    fn what_is_not_given_is_left_to_the_managers() {
        let spec = created("nginx").unwrap();
        let task = spec.task.unwrap();
        assert_eq!((spec.update, spec.rollback, task.restart, task.log), (None, None, None, None));
    }

    #[test]
    fn every_problem_is_said_at_once() {
        let problems = created(
            "--name=-web- --mode globl --replicas x --limit-memory 64x --update-delay 5 --mount src=v \
             --publish 80/dccp --constraint node.role=manager --restart-condition always --env =x \
             --env-file gone.env --network host --network front --endpoint-mode rr \
             --stop-signal NOPE --log-opt a --label =x Nginx",
        )
        .unwrap_err();
        let expected = "\
--mode: invalid value `globl`: expected one of replicated, global, replicated-job, global-job
--replicas: `x` is not a count: expected an integer from 0 to 4294967295
--endpoint-mode: invalid value `rr`: expected one of vip, dnsrr
--update-delay: invalid duration `5`: expected numbers with units, such as 1m30s, 1.5h, 500ms, 7d or 2w
--stop-signal: `NOPE` is not a signal: use a name such as SIGTERM or QUIT, or a number from 1 to 64
--limit-memory: `64x` is not a size: expected a number with b, k, m, g or t, such as 64m or 1.5g
--restart-condition: invalid value `always`: expected one of none, on-failure, any
--log-opt: `a` is not a log option: expected NAME=VALUE, such as max-size=10m
--name: `-web-` is not a valid name: use letters, digits, `-`, `_` and single dots between them, beginning with a letter or digit, at most 128 characters
--label: `=x` has no key: expected KEY=VALUE, or KEY alone for an empty value
--publish: invalid protocol `dccp`: expected tcp, udp or sctp
--constraint: constraint `node.role=manager` has no operator: expected KEY==VALUE, such as node.labels.disk==ssd; the operators are ==, !=, in, notin, =~, < and >
--network: bridge, host and none cannot be combined with other networks: specify one of them, or only cluster networks
IMAGE: image name `Nginx` is not valid: use lower-case letters, digits and single `.`, `_`, `-` between them, with `/` between parts
--env-file: cannot read gone.env: entity not found; specify a file of NAME=VALUE lines
--env: a variable has no name: expected NAME=VALUE, or NAME to use the value from the local environment
--mount: `src=v` has no target: add target=/PATH";
        assert_eq!(problems.to_string(), expected);
    }

    #[test]
    fn what_the_managers_would_refuse_is_said_with_the_rest() {
        let problems = created("--replicas x --workdir app nginx").unwrap_err();
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["--replicas", "--workdir"]);
        let problems = created("--replicas x --network front --network back nginx").unwrap_err();
        assert_eq!(problems.0.len(), 1, "names of networks are no problem: {problems}");
        // What can be read is theirs to judge.
        assert!(created("--publish 8080:80 nginx").is_ok());
    }

    #[test]
    fn networks_are_sent_by_name() {
        let spec = created("--network name=front,alias=www --endpoint-mode dnsrr nginx").unwrap();
        assert_eq!(spec.endpoint_mode(), wire::EndpointMode::Dnsrr);
        let front = wire::NetworkAttachment {
            network: "front".into(),
            aliases: vec!["www".into()],
            ..Default::default()
        };
        assert_eq!(spec.task.unwrap().attachments, [front]);
    }

    #[test]
    fn secrets_and_configs_are_sent_by_name() {
        let spec = created("--secret key --config source=site,target=/etc/site,mode=0440 nginx").unwrap();
        let container = spec.task.unwrap().container.unwrap();
        let key = wire::PayloadUse { payload: "key".into(), ..Default::default() };
        let (target, mode) = ("/etc/site".to_owned(), Some(0o440));
        let site = wire::PayloadUse { payload: "site".into(), target, mode, ..Default::default() };
        assert_eq!((container.secrets, container.configs), (vec![key], vec![site]));
        let problems = created("--replicas x --secret key --config src= nginx").unwrap_err();
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["--replicas", "--config"]);
    }

    #[test]
    fn a_job_has_a_number_of_tasks_some_of_them_at_a_time_and_bounds() {
        let options = "--mode replicated-job --replicas 9 --max-concurrent 2 --job-deadline 1m --job-ttl 0s";
        let spec = created(&format!("{options} --job-backoff-limit 0 nginx")).unwrap();
        let job = wire::service_spec::ReplicatedJob { total: 9, max_concurrent: 2 };
        assert_eq!(spec.mode, Some(Mode::ReplicatedJob(job)));
        let bounds = wire::JobConfig { deadline_ms: Some(60_000), backoff_limit: Some(0), ttl_ms: Some(0) };
        assert_eq!(spec.job, Some(bounds));
        for wrong in ["--max-concurrent 2 nginx", "--mode global-job --replicas 2 nginx"] {
            assert_eq!(created(wrong).unwrap_err().0.len(), 1, "{wrong}");
        }
    }

    #[test]
    fn a_global_service_takes_no_number() {
        let problems = created("--mode global --replicas 3 nginx").unwrap_err();
        assert_eq!(problems.0[0].field, "--replicas");
    }
}
