//! The order in which containers stop at a shutdown: the reverse of `depends_on`.

use crate::own_task::is_own;
use proto::model::{Task, stack::DEPENDENCIES_LABEL, writers::COMPOSE_PROJECT_LABEL};
use serde::{Deserialize, Serialize};

const COMPOSE_SERVICE_LABEL: &str = "com.docker.compose.service";
/// A list of `SERVICE:CONDITION:RESTART`, separated by commas.
const COMPOSE_DEPENDENCIES_LABEL: &str = "com.docker.compose.depends_on";

/// A container's place in the order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopOrder {
    service: String,
    dependencies: Vec<String>,
}

impl StopOrder {
    /// Reads it from the labels that the managers give a task, or that Docker Compose gives a standalone container.
    pub fn of(task: &Task) -> Self {
        if !is_own(task) {
            let listed = task.spec.labels.get(DEPENDENCIES_LABEL).into_iter().flat_map(|it| it.split(','));
            return Self {
                service: task.spec.name.to_string(),
                dependencies: listed.map(str::to_owned).collect(),
            };
        }
        let label = |key: &str| task.spec.task.container.labels.get(key).map_or("", String::as_str);
        // No service of the cluster has a slash in its name.
        let in_project = |service: &str| format!("{}/{service}", label(COMPOSE_PROJECT_LABEL));
        let listed =
            label(COMPOSE_DEPENDENCIES_LABEL).split(',').filter_map(|it| Some(it.split_once(':')?.0));
        Self {
            service: in_project(label(COMPOSE_SERVICE_LABEL)),
            dependencies: listed.map(in_project).collect(),
        }
    }

    /// Returns whether this container stops before `other`.
    pub fn precedes(&self, other: &Self) -> bool {
        self.dependencies.contains(&other.service)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::tests::task;
    use proto::model::{DesiredState, ServiceId};
    use std::sync::Arc;

    fn of_compose(project: &str, service: &str, dependencies: &str) -> StopOrder {
        let mut task = task(1, DesiredState::Running);
        task.service = ServiceId::from_bits(task.id.bits());
        let labels = [
            (COMPOSE_PROJECT_LABEL, project),
            (COMPOSE_SERVICE_LABEL, service),
            (COMPOSE_DEPENDENCIES_LABEL, dependencies),
        ];
        Arc::make_mut(&mut task.spec).task.container.labels =
            labels.map(|(key, value)| (key.into(), value.into())).into();
        StopOrder::of(&task)
    }

    #[test]
    fn a_container_of_compose_precedes_its_dependencies_in_its_own_project() {
        let app = of_compose("shop", "app", "cache:service_started:false,db:service_healthy:true");
        let others = [("shop", "db"), ("shop", "cache"), ("blog", "db"), ("shop", "app"), ("", "")];
        assert_eq!(
            others.map(|(project, service)| app.precedes(&of_compose(project, service, ""))),
            [true, true, false, false, false]
        );
    }
}
