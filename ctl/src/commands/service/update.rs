//! `service update`.

use super::{Session, converge, edit::edit_with, networks, own_variable, rollback};
use crate::{
    args::service::{RollbackServiceArgs, UpdateArgs},
    client::Client,
    commands::image::resolve,
    error::CliError,
    output::{quote::one_line, start_first},
    spec::{self, NetworkIds},
};
use proto::{
    image_reference::Parts,
    model::Problems,
    wire::{GetServiceRequest, RegistryLogin, ResolveImageResponse, ServiceSpec},
};
use std::cell::Cell;

/// Changes a service and waits for it.
pub async fn run(session: &Session, mut args: UpdateArgs) -> Result<(), CliError> {
    let profiles = &mut args.confinement.security_opt_add;
    spec::read_profiles("--security-opt-add", profiles, &|path| compose::text::read(path)).finish(())?;
    if args.rollback {
        only_rollback(&args)?;
        return rollback::run(
            session,
            RollbackServiceArgs {
                wait: args.wait,
                to: None,
                with_replicas: false,
                force: false,
                dry_run: false,
                service: args.service,
            },
        )
        .await;
    }
    spec::check(&args, &own_variable)?;
    let client = session.client().await?;
    let networks = networks::ids(&client, &args).await?;
    let login = login(session, &client, &args).await?;
    let resolved = match args.image.as_ref().filter(|_| !args.task.image.no_resolve_image) {
        Some(image) => Some(resolve::resolve(&client, image, login.as_ref()).await),
        None if args.force && !args.task.image.no_resolve_image => {
            reloaded_image(session, &client, &args.service).await?
        }
        None => None,
    };
    resolved.iter().for_each(|resolved| resolve::warn(session, resolved));
    let differs = Cell::new(login.is_some());
    let previous = Cell::new(ServiceSpec::default());
    let change = |spec: &mut ServiceSpec| {
        let before = spec.clone();
        spec::edit(&args, &networks, spec, &own_variable)?;
        // Adding the digest of a published image that already runs would replace the tasks for nothing. The manager's copy
        // of an external tag can be newer than the tasks', so that is always pinned.
        if let Some(resolved) = &resolved
            && (!resolved.is_published || resolved.has_moved != Some(false) || spec.task != before.task)
        {
            resolve::apply(resolved, spec);
        }
        // The running tasks have the image that the tag named before.
        if resolved.as_ref().is_some_and(|it| it.replaces_published) && spec.task == before.task {
            spec.task.get_or_insert_default().force_update += 1;
        }
        differs.set(differs.get() || *spec != before);
        previous.set(before);
        Ok(())
    };
    let mut service = edit_with(&client, &args.service, login, change).await?;
    service.previous_spec = Some(previous.take());
    session.printer.line(&args.service)?;
    if !differs.get() && service.job.is_none() {
        // A misspelled removal changes nothing. A job runs again even without a change.
        session.printer.note(&format!(
            "shoal: warning: nothing was changed: service {} already has these settings",
            args.service
        ));
    }
    if let Some(notice) = start_first::notice(&service) {
        session.printer.note(&notice.to_string());
    }
    for warning in &service.warnings {
        session.printer.note(&format!("shoal: warning: {}", one_line(warning)));
    }
    converge::wait_with_routes(session, client, &service, &args.wait).await
}

/// Returns the new image under the published tag that a service is pinned to. Scripts load an image and then run `--force`.
async fn reloaded_image(
    session: &Session,
    client: &Client,
    service: &str,
) -> Result<Option<ResolveImageResponse>, CliError> {
    let request = GetServiceRequest { service: service.to_owned() };
    let found = client.control().get_service(request).await.map_err(CliError::cluster)?.into_inner();
    let spec = found.spec.unwrap_or_default();
    let image = resolve::image_of(&spec);
    let Some((tag, digest)) = image.split_once('@').filter(|_| Parts::split(image).tag.is_some()) else {
        return Ok(None);
    };
    let current = resolve::in_cluster(client, tag).await;
    let is_reloaded = current.is_published
        && Parts::split(&current.reference).digest != Some(digest)
        && (current.replaces_published || resolve::in_cluster(client, image).await.is_published);
    if is_reloaded {
        session.printer.note(&format!("shoal: service {service} gets the new image of {tag}"));
    }
    Ok(is_reloaded.then_some(current))
}

/// The login for the registry of the image that the service is to have, or has.
async fn login(
    session: &Session,
    client: &Client,
    args: &UpdateArgs,
) -> Result<Option<RegistryLogin>, CliError> {
    let options = &args.task.image;
    if !options.with_registry_auth {
        return Ok(None);
    }
    if let Some(image) = &args.image {
        return resolve::login(session, options, image);
    }
    let request = GetServiceRequest { service: args.service.clone() };
    let found = client.control().get_service(request).await.map_err(CliError::cluster)?.into_inner();
    resolve::login(session, options, resolve::image_of(&found.spec.unwrap_or_default()))
}

/// A rollback brings everything back, so nothing else can be changed along with it.
fn only_rollback(args: &UpdateArgs) -> Result<(), Problems> {
    let mut edited = ServiceSpec::default();
    let outcome = spec::edit(args, &NetworkIds::new(), &mut edited, &own_variable);
    let mut untouched = ServiceSpec::default();
    untouched.task.get_or_insert_default().container.get_or_insert_default();
    let removes = [
        &args.env_rm,
        &args.label_rm,
        &args.container_label_rm,
        &args.constraint_rm,
        &args.placement_pref_rm,
        &args.group_rm,
        &args.mount_rm,
        &args.secret_rm,
        &args.config_rm,
        &args.confinement.device_rm,
        &args.confinement.device_cgroup_rule_rm,
        &args.confinement.security_opt_rm,
        // An addition that changes nothing here may change the service.
        &args.network_add,
        &args.network_rm,
        &args.publish_rm,
    ];
    let mut problems = Problems::default();
    if outcome.is_err() || edited != untouched || removes.iter().any(|list| !list.is_empty()) {
        problems.add("--rollback", "cannot be combined with other changes: roll back first, then update");
    }
    problems.finish(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command, service::ServiceCommand};
    use clap::Parser;

    fn args(options: &[&str]) -> UpdateArgs {
        let words = ["shoal", "service", "update"].iter().chain(options).chain(&["web"]);
        match Cli::try_parse_from(words).unwrap().command {
            Command::Service(ServiceCommand::Update(args)) => *args,
            other => panic!("not a service update: {other:?}"),
        }
    }

    #[test]
    fn a_rollback_takes_no_other_change() {
        assert!(only_rollback(&args(&["--rollback", "-d"])).is_ok());
        for options in [
            ["--rollback", "--force"].as_slice(),
            &["--rollback", "--env-rm", "A"],
            &["--rollback", "--replicas", "2"],
            &["--rollback", "--network-add", "bridge"],
            &["--rollback", "--network-rm", "front"],
            &["--rollback", "--route-rm", "a.test"],
            &["--rollback", "--route-add", "a.test:80"],
            &["--rollback", "--endpoint-mode", "vip"],
        ] {
            assert!(only_rollback(&args(options)).is_err(), "{options:?}");
        }
    }
}
