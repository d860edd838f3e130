//! Stacks and what users ask of them.

use super::stack_payloads;
use crate::{
    model::{
        Name, NetworkSpec, Problems, ServiceSpec, Stack, StackCondition, StackDependency, StackService,
        StackSpec,
        stack::{STACK_LABEL, stack_of},
    },
    wire::{self, ErrorObject, stack_dependency::Condition},
};
use std::collections::BTreeSet;

/// The most services, networks, secrets and configs in one stack: all of it is one entry of the log.
pub const STACK_OBJECTS_MAX: usize = 1_000;

impl From<&StackSpec> for wire::StackSpec {
    fn from(spec: &StackSpec) -> Self {
        wire::StackSpec {
            name: spec.name.to_string(),
            services: spec.services.iter().map(wire::StackService::from).collect(),
            networks: spec.networks.iter().map(wire::NetworkSpec::from).collect(),
            payloads: spec.payloads.iter().map(wire::PayloadSpec::from).collect(),
            variables: (!spec.variables.is_empty()).then(|| (&spec.variables).into()),
        }
    }
}

impl From<&StackService> for wire::StackService {
    fn from(service: &StackService) -> Self {
        wire::StackService {
            spec: Some((&service.spec).into()),
            keep_scale: service.keep_scale,
            depends_on: service.depends_on.iter().map(wire::StackDependency::from).collect(),
            keep_suspended: service.keep_suspended,
        }
    }
}

impl From<&StackDependency> for wire::StackDependency {
    fn from(dependency: &StackDependency) -> Self {
        let condition = match dependency.condition {
            StackCondition::Started => Condition::Started,
            StackCondition::Healthy => Condition::Healthy,
            StackCondition::Completed => Condition::Completed,
        };
        wire::StackDependency {
            service: dependency.service.to_string(),
            condition: condition.into(),
            restart: false,
        }
    }
}

impl From<&Stack> for wire::Stack {
    /// Leaves out what belongs to it: the answering manager fills that in.
    fn from(stack: &Stack) -> Self {
        wire::Stack {
            id: stack.id.to_string(),
            version: stack.version,
            created_at: stack.created_at.0,
            updated_at: stack.updated_at.0,
            spec: Some(stack.spec.as_ref().into()),
            waiting: stack.waiting.iter().map(ToString::to_string).collect(),
            removing: stack.removing,
            expires_at: stack.ttl.as_ref().map(|ttl| ttl.expires_at.0),
            ..Default::default()
        }
    }
}

impl TryFrom<wire::StackSpec> for StackSpec {
    type Error = Problems;

    /// Checks every part and reports all that is wrong, each under the name of what it is wrong with.
    fn try_from(wire: wire::StackSpec) -> Result<Self, Problems> {
        let mut problems = Problems::default();
        let name = problems.take("STACK", Name::short(&wire.name));
        if wire.services.is_empty() {
            problems.add("services", "a stack requires at least one service");
        }
        let objects = wire.services.len() + wire.networks.len() + wire.payloads.len();
        if objects > STACK_OBJECTS_MAX {
            problems.add(
                "services",
                format!(
                    "{objects} services, networks, secrets and configs exceed the limit of {STACK_OBJECTS_MAX} per stack"
                ),
            );
        }
        let services: Vec<_> =
            wire.services.into_iter().filter_map(|service| stack_service(service, &mut problems)).collect();
        let network = |network: wire::NetworkSpec| {
            let subject = ErrorObject::new("network", &network.name);
            problems.take_within(&subject, NetworkSpec::try_from(network))
        };
        let networks: Vec<_> = wire.networks.into_iter().filter_map(network).collect();
        let payloads = stack_payloads::specs(wire.payloads, &mut problems);
        let Some(name) = name else { return Err(problems) };
        let variables = wire.variables.unwrap_or_default().into();
        let spec = StackSpec { name, services, networks, payloads, variables };
        check(&spec, &mut problems);
        problems.finish(spec)
    }
}

fn stack_service(wire: wire::StackService, problems: &mut Problems) -> Option<StackService> {
    let spec = wire.spec.unwrap_or_default();
    let subject = ErrorObject::new("service", &spec.name);
    let spec = problems.take_within(&subject, ServiceSpec::try_from(spec));
    let dependency = |wire: wire::StackDependency| {
        let condition = match wire.condition() {
            Condition::Unspecified | Condition::Started => StackCondition::Started,
            Condition::Healthy => StackCondition::Healthy,
            Condition::Completed => StackCondition::Completed,
        };
        let service = problems.take(&subject, Name::try_from(wire.service))?;
        Some(StackDependency { service, condition })
    };
    let depends_on = wire.depends_on.into_iter().filter_map(dependency).collect();
    let (keep_scale, keep_suspended) = (wire.keep_scale, wire.keep_suspended);
    Some(StackService { spec: spec?, keep_scale, depends_on, keep_suspended })
}

fn check(spec: &StackSpec, problems: &mut Problems) {
    let mut names = BTreeSet::new();
    for service in &spec.services {
        let name = &service.spec.name;
        let subject = ErrorObject::new("service", name);
        if !names.insert(name) {
            problems.add(&subject, "duplicate service name: rename one of them");
        }
        if stack_of(&service.spec.labels) != Some(spec.name.as_str()) {
            problems.add(&subject, format!("label {STACK_LABEL} must be `{}`", spec.name));
        }
        for dependency in &service.depends_on {
            if !spec.services.iter().any(|other| other.spec.name == dependency.service) {
                problems.add(
                    &subject,
                    format!("depends on `{}`, which is not a service of the stack", dependency.service),
                );
            }
        }
    }
    for name in waits_for_itself(spec) {
        let message = "depends on itself, directly or indirectly, and would never start";
        problems.add(&ErrorObject::new("service", name), message);
    }
    let mut names = BTreeSet::new();
    for network in &spec.networks {
        let subject = ErrorObject::new("network", &network.name);
        if !names.insert(&network.name) {
            problems.add(&subject, "duplicate network name: rename one of them");
        }
        if stack_of(&network.labels) != Some(spec.name.as_str()) {
            problems.add(&subject, format!("label {STACK_LABEL} must be `{}`", spec.name));
        }
    }
    stack_payloads::check(spec, problems);
}

/// The services that wait for each other in a circle, and those that wait for one of them.
fn waits_for_itself(spec: &StackSpec) -> Vec<&Name> {
    let mut left: Vec<&StackService> = spec.services.iter().collect();
    loop {
        let waited_for: BTreeSet<&Name> = left.iter().map(|service| &service.spec.name).collect();
        let before = left.len();
        left.retain(|service| service.depends_on.iter().any(|other| waited_for.contains(&other.service)));
        if left.len() == before {
            return left.into_iter().map(|service| &service.spec.name).collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_spec_comes_back_from_the_wire_unchanged(spec in testing::stack_spec()) {
            prop_assert_eq!(StackSpec::try_from(wire::StackSpec::from(&spec)), Ok(spec));
        }
    }

    #[test]
    fn services_that_wait_for_each_other_are_refused() {
        let service = |name: &str, other: &str| {
            let mut spec = testing::sample(testing::service_spec());
            spec.name = name.parse().unwrap();
            spec.labels.insert(STACK_LABEL.into(), "shop".into());
            let dependency = |other: &str| StackDependency {
                service: other.parse().unwrap(),
                condition: StackCondition::Started,
            };
            let depends_on =
                Some(other).filter(|other| !other.is_empty()).map(dependency).into_iter().collect();
            StackService { spec, keep_scale: false, depends_on, keep_suspended: false }
        };
        let services = vec![service("a", ""), service("b", "a"), service("c", "d"), service("d", "c")];
        let spec = StackSpec {
            name: "shop".parse().unwrap(),
            services,
            networks: Vec::new(),
            payloads: Vec::new(),
            variables: Default::default(),
        };
        let refused = StackSpec::try_from(wire::StackSpec::from(&spec)).unwrap_err();
        let fields: Vec<_> = refused.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["service c", "service d"]);
    }

    #[test]
    fn everything_that_is_wrong_is_told_at_once_with_its_object() {
        let service = |name: &str| wire::StackService {
            spec: Some(wire::ServiceSpec { name: name.into(), ..Default::default() }),
            ..Default::default()
        };
        let network = wire::NetworkSpec { name: "shop_front".into(), ..Default::default() };
        let spec = wire::StackSpec {
            variables: None,
            name: "-shop".into(),
            services: vec![service("shop_web"), service("-")],
            networks: vec![network.clone()],
            payloads: vec![],
        };
        let fields: Vec<String> =
            StackSpec::try_from(spec).unwrap_err().0.into_iter().map(|problem| problem.field).collect();
        assert_eq!(fields, ["STACK", "service shop_web: IMAGE", "service -: --name", "service -: IMAGE"]);
        let twice = wire::StackSpec {
            variables: None,
            name: "shop".into(),
            services: vec![],
            networks: vec![network.clone(), network],
            payloads: vec![],
        };
        let text = StackSpec::try_from(twice).unwrap_err().to_string();
        assert!(text.contains("services: a stack requires at least one service"), "{text}");
        assert!(text.contains("network shop_front: duplicate network name"), "{text}");
        assert!(
            text.contains("network shop_front: label com.docker.stack.namespace must be `shop`"),
            "{text}"
        );
    }
}
