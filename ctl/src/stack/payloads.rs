//! The secrets and configs of a stack: what they are called, what they hold, and as which files services find them.

use super::{
    options::Options,
    spec::{NAMESPACE, name_of},
};
use crate::parse::csv;
use compose::{
    At, Report, Values,
    model::{FileObject, FileReference, Project, Service},
};
use proto::{
    model::{PayloadId, PayloadKind, PayloadSpec},
    wire::{self, Content},
};
use std::collections::{BTreeMap, BTreeSet};

/// Reads the file that a secret or config is made of, or says why that can't be done.
pub type ReadFile<'a> = &'a dyn Fn(PayloadKind, &str) -> Result<Vec<u8>, String>;

/// Returns the secrets and configs that a stack creates, in the order of its spec. As in Docker, unused ones are included.
fn own(project: &Project) -> impl Iterator<Item = (PayloadKind, &FileObject)> {
    let build_only = build_only_secrets(project);
    let secrets = project.secrets.values().filter(move |secret| !build_only.contains(secret.key.as_str()));
    let secrets = secrets.map(|secret| (PayloadKind::Secret, secret));
    let all = secrets.chain(project.configs.values().map(|config| (PayloadKind::Config, config)));
    all.filter(|(_, object)| !object.external)
}

/// Returns the secrets that no service mounts or reads in a route, and that a service without an `image` uses in its build.
fn build_only_secrets(project: &Project) -> BTreeSet<&str> {
    let services = project.services.values().chain(project.build_only.values());
    let builds =
        services.filter(|service| service.image.is_none()).filter_map(|service| service.build.as_ref());
    let mut keys: BTreeSet<&str> =
        builds.flat_map(|build| &build.secrets).map(|(_, key)| key.as_str()).collect();
    for secret in project.services.values().flat_map(|service| &service.secrets) {
        keys.remove(secret.source.as_str());
    }
    let routes = project.services.values().flat_map(|service| &service.routes);
    for secret in routes.flat_map(|route| route.secrets()) {
        keys.remove(secret.as_str());
    }
    keys
}

/// What is said of the secrets and configs that a stack makes, but for what they hold.
pub fn payload_specs(project: &Project, stack: &str, report: &Report) -> Vec<wire::PayloadSpec> {
    own(project).map(|(kind, object)| payload_spec(kind, object, stack, report)).collect()
}

fn payload_spec(kind: PayloadKind, object: &FileObject, stack: &str, report: &Report) -> wire::PayloadSpec {
    let mut labels: BTreeMap<String, String> =
        object.labels.iter().map(|(key, value)| (key.clone(), value.value.clone())).collect();
    labels.insert(NAMESPACE.into(), stack.into());
    let spec = wire::PayloadSpec {
        kind: wire::PayloadKind::from(kind).into(),
        name: name_of(stack, &object.key, object.name.as_ref(), false),
        labels: labels.into_iter().collect(),
        template_driver: object
            .template_driver
            .as_ref()
            .map_or_else(String::new, |driver| driver.value.clone()),
    };
    if kind == PayloadKind::Secret
        && let Some(content) = &object.content
    {
        let message = "inline content is not allowed for a secret: use file: or environment: instead";
        report.error(&content.place, &content.path, message);
    }
    for problem in PayloadSpec::try_from(spec.clone()).err().into_iter().flat_map(|problems| problems.0) {
        let at = match problem.field.as_str() {
            "--label" => object.labels.first().map(|(_, value)| value),
            "--template-driver" => object.template_driver.as_ref(),
            _ => object.name.as_ref(),
        };
        let at = at.unwrap_or(&object.key);
        report.error(&at.place, &at.path, problem.message);
    }
    spec
}

/// What the secrets and configs of a stack hold, in the order in which its spec has them.
pub fn contents(
    project: &Project,
    specs: &[wire::PayloadSpec],
    values: &Values,
    read: ReadFile,
    report: &Report,
) -> Vec<Content> {
    let content = |((kind, object), spec): ((PayloadKind, &FileObject), &wire::PayloadSpec)| {
        let At { value: bytes, place, path } = bytes(kind, object, values, read)?;
        report.take(&place, &path, bytes.and_then(|data| check(kind, spec, data)))
    };
    own(project).zip(specs).filter_map(content).collect()
}

/// The bytes of an object and where it is said which. One that says nothing of them is an error already.
fn bytes(
    kind: PayloadKind,
    object: &FileObject,
    values: &Values,
    read: ReadFile,
) -> Option<At<Result<Vec<u8>, String>>> {
    if let Some(file) = &object.file {
        return Some(file.with(read(kind, file)));
    }
    if let Some(name) = &object.environment {
        let unset = || format!("variable {} is not set: export it, or add it to .env", name.value);
        return Some(name.with(values.get(name).map(|value| value.as_bytes().to_vec()).ok_or_else(unset)));
    }
    let content = object.content.as_ref()?;
    Some(content.with(Ok(content.value.clone().into_bytes())))
}

/// Checks a content as the managers do, so that it is said where it comes from.
fn check(kind: PayloadKind, spec: &wire::PayloadSpec, data: Vec<u8>) -> Result<Content, String> {
    if data.is_empty() {
        return Err(format!("the content is empty: a {kind} must have at least one byte"));
    }
    let content = Content { data };
    // What is wrong with the spec itself is an error already.
    let Ok(spec) = PayloadSpec::try_from(spec.clone()) else { return Ok(content) };
    let checked = spec.content(Some(content.clone()));
    checked.map(|_| content).map_err(|problems| {
        let messages: Vec<String> = problems.0.into_iter().map(|problem| problem.message).collect();
        messages.join("; ").replace("--template-driver", "template_driver")
    })
}

/// Gives a service the options for what it finds as files.
pub fn used(service: &Service, stack: &str, project: &Project, options: &mut Options) {
    let kinds =
        [("--secret", &service.secrets, &project.secrets), ("--config", &service.configs, &project.configs)];
    for (option, references, objects) in kinds {
        for reference in references {
            let source = &reference.source;
            // One that the file does not have is an error already.
            let name = objects.get(&source.value).map_or_else(
                || source.value.clone(),
                |object| name_of(stack, &object.key, object.name.as_ref(), object.external),
            );
            options.set(option, use_text(reference, &name), source);
        }
    }
}

/// A file has the name that the secret or config has in the Compose file, not the one in the cluster.
fn use_text(reference: &FileReference, name: &str) -> String {
    let target = reference.target.as_ref().unwrap_or(&reference.source);
    let mut fields = vec![format!("source={name}"), format!("target={}", target.value)];
    fields.extend(reference.uid.as_ref().map(|uid| format!("uid={}", uid.value)));
    fields.extend(reference.gid.as_ref().map(|gid| format!("gid={}", gid.value)));
    fields.extend(reference.mode.as_ref().map(|mode| format!("mode={:o}", mode.value)));
    fields.iter().map(|field| csv::field(field)).collect::<Vec<_>>().join(",")
}

/// Puts ids in the place of names, which only the managers can look up, so that all else of the files can be checked.
pub fn stand_in(container: &mut wire::ContainerSpec) {
    for used in container.secrets.iter_mut().chain(&mut container.configs) {
        used.name = std::mem::replace(&mut used.payload, PayloadId::from_bits(0).to_string());
    }
}

#[cfg(test)]
#[path = "payloads_tests.rs"]
mod tests;
