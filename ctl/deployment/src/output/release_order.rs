//! The order that `depends_on` gives to the changes of a release.

use proto::wire::{
    StackChange, StackDependency, StackSpec,
    stack_change::{Action, Kind},
    stack_dependency::Condition,
};
use std::collections::BTreeSet;

/// Returns a line for each dependency that a changed service waits for, the earliest first.
pub fn lines(spec: &StackSpec, changes: &[StackChange]) -> Vec<String> {
    let mut changed: Vec<&str> = changes
        .iter()
        .filter(|it| it.kind() == Kind::Service && matches!(it.action(), Action::Create | Action::Update))
        .map(|change| change.name.as_str())
        .collect();
    // A service has more transitive dependencies than each of its dependencies has.
    changed.sort_by_cached_key(|name| with_dependencies(spec, name).len());
    let mut lines = Vec::new();
    for name in &changed {
        for dependency in dependencies(spec, name) {
            let condition = match dependency.condition() {
                Condition::Started | Condition::Unspecified => "start",
                Condition::Healthy => "be healthy",
                Condition::Completed => "complete",
            };
            if with_dependencies(spec, &dependency.service).iter().any(|it| changed.contains(it)) {
                lines.push(format!("{name} waits for {} to {condition}", dependency.service));
            }
        }
    }
    lines
}

/// Returns the names of a service and of its transitive dependencies.
pub fn with_dependencies<'a>(spec: &'a StackSpec, service: &'a str) -> BTreeSet<&'a str> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![service]);
    while let Some(name) = pending.pop() {
        if found.insert(name) {
            pending.extend(dependencies(spec, name).iter().map(|dependency| dependency.service.as_str()));
        }
    }
    found
}

fn dependencies<'a>(spec: &'a StackSpec, name: &str) -> &'a [StackDependency] {
    let service = spec.services.iter().find(|it| it.spec.as_ref().is_some_and(|spec| spec.name == name));
    service.map(|service| service.depends_on.as_slice()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ServiceSpec, StackService};

    #[test]
    fn only_changed_dependencies_are_waited_for() {
        let service = |name: &str, dependency: &str, condition: Condition| StackService {
            spec: Some(ServiceSpec { name: name.into(), ..Default::default() }),
            depends_on: vec![StackDependency {
                restart: false,
                service: dependency.into(),
                condition: condition.into(),
            }],
            ..Default::default()
        };
        let services = vec![
            service("proxy", "web", Condition::Started),
            service("web", "migrate", Condition::Completed),
            service("migrate", "db", Condition::Healthy),
        ];
        let changes = ["proxy", "web", "migrate"].map(|name| StackChange {
            kind: Kind::Service.into(),
            action: Action::Update.into(),
            name: name.into(),
            ..Default::default()
        });
        assert_eq!(
            lines(&StackSpec { services, ..Default::default() }, &changes),
            ["web waits for migrate to complete", "proxy waits for web to start"]
        );
    }
}
