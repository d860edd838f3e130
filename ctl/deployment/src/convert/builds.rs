//! Converts the `build` section of a service to the input of a build.

use crate::{
    build_input::{BuildInput, DockerfileSource, SecretSource},
    parse::bytes,
};
use compose::{
    At, Report, Values,
    model::{Build, Project, Service},
};
use proto::{
    convert::check_image_reference,
    image_reference::{CLUSTER_REGISTRY, Parts, to_component},
    wire::BuildOptions,
};
use std::{collections::BTreeSet, path::PathBuf};

const HOST_NETWORK: &str = "network.host";
const INSECURE: &str = "security.insecure";

/// Returns the repository for the images that are built for a service.
pub fn repository(stack: &str, service: &str) -> String {
    format!("{CLUSTER_REGISTRY}/{}/{}", to_component(stack), to_component(service))
}

/// Returns the repository for a build that several services share: their names, or `shared` if those are too long.
pub fn shared_repository(stack: &str, services: &[&str]) -> String {
    const LENGTH_MAX: usize = 48;
    let joined = services.join("-");
    repository(stack, if services.len() > 1 && joined.len() > LENGTH_MAX { "shared" } else { &joined })
}

/// Returns whether a reference has the form of an image that was built for a stack: in its namespace, and without a tag.
pub fn is_built(stack: &str, image: &str) -> bool {
    let Parts { name, tag, digest } = Parts::split(image);
    tag.is_none()
        && digest.is_some()
        && name.starts_with(&format!("{CLUSTER_REGISTRY}/{}/", to_component(stack)))
}

/// Returns the input of a service's build, and reports its errors. Contexts of the form `service:NAME` are left unresolved.
///
/// Without `values`, secrets from variables are not checked and are omitted.
pub fn input(
    service: &Service,
    build: &Build,
    project: &Project,
    stack: &str,
    values: Option<&Values>,
    report: &Report,
) -> BuildInput {
    for error in &build.deferred_errors {
        report.error(&error.place, &error.path, &error.message);
    }
    if let Some(follow) = &service.deploy.follow_image {
        report.error(
            &follow.place,
            &follow.path,
            "a built image has no tag to follow: remove this key or build",
        );
    }
    check_contexts(service, build, project, report);
    check_tags(build, report);
    let dockerfile = match (&build.dockerfile_inline, &build.dockerfile) {
        (Some(content), _) => DockerfileSource::Inline(content.value.clone()),
        (None, Some(path)) if Build::is_remote(&build.context) => {
            DockerfileSource::Path(PathBuf::from(&path.value))
        }
        (None, Some(path)) => DockerfileSource::Path(compose::join(&build.context, path).into()),
        (None, None) => DockerfileSource::Default,
    };
    let secrets = build
        .secrets
        .iter()
        .filter_map(|(id, key)| Some((id.clone(), secret(key, project, values, report)?)));
    let paths =
        |path: &At<String>| if path.is_empty() { Vec::new() } else { vec![PathBuf::from(&path.value)] };
    BuildInput {
        options: options(service, build, stack, report),
        context: build.context.value.clone(),
        dockerfile,
        contexts: pairs(&build.additional_contexts),
        secrets: secrets.collect(),
        ssh: build.ssh.iter().map(|(id, path)| (id.clone(), paths(path))).collect(),
    }
}

/// Tags name a build only within the file. A tag on the manager would override the registry for every stack, even after a failed
/// deployment.
fn check_tags(build: &Build, report: &Report) {
    for tag in &build.tags {
        report.read(tag, |tag| check_image_reference(tag).map(drop));
    }
}

fn pairs<T: FromIterator<(String, String)>>(pairs: &[(String, At<String>)]) -> T {
    pairs.iter().map(|(name, value)| (name.clone(), value.value.clone())).collect()
}

fn options(service: &Service, build: &Build, stack: &str, report: &Report) -> BuildOptions {
    let network = build.network.as_ref().and_then(|network| {
        report.read(network, |name| match name.as_str() {
            "default" | "bridge" => Ok(String::new()),
            "none" | "host" => Ok(name.clone()),
            _ => Err(format!("a build cannot join network `{name}`: use default, none or host")),
        })
    });
    let network = network.unwrap_or_default();
    let mut entitlements = BTreeSet::new();
    entitlements.extend(build.privileged.then_some(INSECURE));
    entitlements.extend((network == "host").then_some(HOST_NETWORK));
    for entitlement in &build.entitlements {
        entitlements.extend(report.read(entitlement, |name| {
            let known = [HOST_NETWORK, INSECURE].into_iter().find(|known| *known == name.as_str());
            known.ok_or_else(|| format!("unknown entitlement `{name}`: use {HOST_NETWORK} or {INSECURE}"))
        }));
    }
    let shm_size = build.shm_size.as_ref().and_then(|size| report.read(size, |size| bytes::parse(size)));
    let ulimits =
        build.ulimits.iter().map(|limit| format!("{}={}:{}", limit.name.value, limit.soft, limit.hard));
    BuildOptions {
        target: build.target.as_ref().map(|target| target.value.clone()).unwrap_or_default(),
        build_args: pairs(&build.args),
        labels: pairs(&build.labels),
        platform: platform(service, build, report),
        stack: stack.to_owned(),
        repository: repository(stack, &service.key),
        on_cluster: true,
        no_cache: build.no_cache,
        no_cache_stages: build.no_cache_filter.iter().map(|stage| stage.value.clone()).collect(),
        pull: build.pull,
        network,
        extra_hosts: build.extra_hosts.iter().map(|(name, ip)| format!("{name}:{}", ip.value)).collect(),
        shm_size_bytes: shm_size.unwrap_or_default(),
        ulimits: ulimits.collect(),
        entitlements: entitlements.into_iter().map(str::to_owned).collect(),
        ..Default::default()
    }
}

fn platform(service: &Service, build: &Build, report: &Report) -> String {
    match (service.platform.as_ref().filter(|platform| !platform.is_empty()), &build.platforms[..]) {
        (Some(platform), listed) => {
            if !listed.is_empty() && !listed.contains(platform) {
                let message = "this platform is not in build.platforms: add it there";
                report.error(&platform.place, &platform.path, message);
            }
            platform.value.clone()
        }
        (None, [only]) => only.value.clone(),
        (None, _) => String::new(),
    }
}

fn secret(
    key: &At<String>,
    project: &Project,
    values: Option<&Values>,
    report: &Report,
) -> Option<SecretSource> {
    let name = &key.value;
    let source = match project.secrets.get(name) {
        None => Err(format!("secret `{name}` is not defined under secrets")),
        Some(secret) => match (&secret.file, &secret.environment) {
            (Some(file), _) => Ok(SecretSource::File(PathBuf::from(&file.value))),
            (None, Some(variable)) => match values?.get(variable) {
                Some(value) => Ok(SecretSource::Value(value.as_bytes().to_vec())),
                None => Err(format!("variable {} is not set: export it, or add it to .env", variable.value)),
            },
            (None, None) => {
                Err(format!("a build cannot read secret `{name}`: define it with file or environment"))
            }
        },
    };
    report.take(&key.place, &key.path, source)
}

fn check_contexts(service: &Service, build: &Build, project: &Project, report: &Report) {
    if build.context.starts_with("service:") {
        let message = "a service cannot be the main context: move it to additional_contexts";
        report.error(&build.context.place, &build.context.path, message);
    }
    for (_, context) in build.additional_contexts.iter().filter(|(_, context)| context.is_empty()) {
        let message = "a value is required: use a directory, a URL, docker-image://IMAGE or service:NAME";
        report.error(&context.place, &context.path, message);
    }
    for (_, key) in build.service_contexts() {
        let (own, other) = (service.key.as_str(), key.value);
        if project.any_service(other).is_none() {
            report.error(&key.place, &key.path, format!("service `{other}` is not defined under services"));
        } else if project.build_closure([other]).contains(own) {
            let message =
                format!("the builds of `{own}` and `{other}` form a cycle: remove one of the contexts");
            report.error(&key.place, &key.path, message);
        }
    }
}

#[cfg(test)]
#[path = "builds_tests.rs"]
mod tests;
