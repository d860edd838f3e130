//! The secrets and configs of a stack: what they are called, what they hold, and as which files services find them.

use super::{
    converter::{Converter, unique},
    origins::{StackOrigins, compose_key},
    spec::{NAMESPACE, name_of},
};
use crate::{parse::payload_use, spec::payloads::is_same_use};
use compose::{
    At, Report, Values,
    model::{FileObject, FileReference, Project, Service},
};
use proto::{
    model::{
        PayloadId, PayloadKind, PayloadSpec,
        field_path::{CONFIG, Field, LABEL, NAME, SECRET, TEMPLATE_DRIVER},
    },
    wire::{self, Content},
};
use std::collections::{BTreeSet, HashMap};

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

/// Returns the specs of the secrets and configs that a stack creates.
pub fn payload_specs(
    project: &Project,
    stack: &str,
    origins: &mut StackOrigins,
    report: &Report,
) -> Vec<wire::PayloadSpec> {
    let convert = |(kind, object): (PayloadKind, &FileObject)| {
        let mut cx = Converter::new(&object.key, report);
        let spec = payload_spec(kind, object, stack, &mut cx);
        origins.insert(wire::ErrorObject::new(kind, &spec.name), cx.origins);
        spec
    };
    own(project).map(convert).collect()
}

fn payload_spec(
    kind: PayloadKind,
    object: &FileObject,
    stack: &str,
    cx: &mut Converter,
) -> wire::PayloadSpec {
    let mut labels = HashMap::new();
    for (key, value) in &object.labels {
        cx.record_key(LABEL, key, value);
        labels.insert(key.clone(), value.value.clone());
    }
    labels.insert(NAMESPACE.into(), stack.into());
    cx.record(NAME, object.name.as_ref().unwrap_or(&object.key));
    let spec = wire::PayloadSpec {
        kind: wire::PayloadKind::from(kind).into(),
        name: name_of(stack, &object.key, object.name.as_ref(), false),
        labels,
        template_driver: cx.text(TEMPLATE_DRIVER, &object.template_driver),
    };
    if kind == PayloadKind::Secret
        && let Some(content) = &object.content
    {
        let message = "inline content is not allowed for a secret: use file: or environment: instead";
        cx.report.error(&content.place, &content.path, message);
    }
    cx.report_problems(PayloadSpec::try_from(spec.clone()).err());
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
        let messages: Vec<String> =
            problems.0.iter().map(|problem| problem.message_with(compose_key)).collect();
        messages.join("; ")
    })
}

/// Sets the secrets and configs that a service mounts.
pub fn mount(
    service: &Service,
    stack: &str,
    project: &Project,
    container: &mut wire::ContainerSpec,
    cx: &mut Converter,
) {
    for (kind, field, references, objects, list) in [
        (PayloadKind::Secret, SECRET, &service.secrets, &project.secrets, &mut container.secrets),
        (PayloadKind::Config, CONFIG, &service.configs, &project.configs, &mut container.configs),
    ] {
        let convert = |reference: &FileReference| {
            // An undefined source is already an error.
            let object = objects.get(&reference.source.value)?;
            let name = name_of(stack, &object.key, object.name.as_ref(), object.external);
            mounted_file(field, reference, name, cx)
        };
        let uses = references.iter().filter_map(convert).collect();
        *list = cx.list(field, unique(uses, |old, new| is_same_use(kind, old, new)));
    }
}

/// The default target is the key in the Compose file, not the name in the cluster.
fn mounted_file(
    field: Field,
    reference: &FileReference,
    payload: String,
    cx: &mut Converter,
) -> Option<At<wire::PayloadUse>> {
    let FileReference { source, target, uid, gid, mode } = reference;
    let target = target.as_ref().unwrap_or(source);
    let is_restricted =
        uid.is_none() && gid.is_none() && mode.as_ref().is_some_and(|mode| mode.value & 0o004 == 0);
    let default = if is_restricted { proto::model::PayloadUse::CONTAINER_USER } else { 0 };
    let [uid, gid] = [("uid", uid), ("gid", gid)].map(|(key, id)| {
        id.as_ref().map_or(Some(default), |id| cx.take(field, id, payload_use::owner(key, id)))
    });
    if target.is_empty() {
        cx.reject(field, target, "the value is empty: set one, or remove the key");
        return None;
    }
    if payload.is_empty() {
        cx.reject(field, source, "its definition has an empty name: set one, or remove that key");
        return None;
    }
    Some(source.with(wire::PayloadUse {
        payload,
        target: target.value.clone(),
        uid: uid?,
        gid: gid?,
        mode: mode.as_deref().copied(),
        ..Default::default()
    }))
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
