//! The images of `pre_start` steps. The `compose` crate expands the steps into jobs.

use super::spec::spec_of;
use compose::model::Project;
use proto::wire::{StackSpec, TaskSpec};

/// Gives each step without its own `image` exactly its service's, which may have kept an older digest than the tag has now.
pub fn share_images(stack: &mut StackSpec, project: &Project) {
    for step in project.services.values() {
        if let Some(owner) = step.image_owner().and_then(|key| task_of(stack, key).cloned())
            && let Some(task) = task_of(stack, &step.key)
        {
            task.container.get_or_insert_default().image = owner.container.unwrap_or_default().image;
            task.platforms = owner.platforms;
        }
    }
}

fn task_of<'a>(stack: &'a mut StackSpec, key: &str) -> Option<&'a mut TaskSpec> {
    spec_of(stack, key)?.task.as_mut()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::convert::testing::{loaded, shop_of};
    use proto::model::stack::PRE_START_LABEL;

    const FILE: [(&str, &str); 1] = [(
        "f.yml",
        "
services:
  db: {image: db}
  web:
    build: .
    command: serve
    environment: {A: a, B: b}
    ports: ['80:80']
    depends_on: [db]
    pre_start:
      - {command: migrate --all, environment: [B=step, GITLAB_HOME]}
      - {image: tool}
",
    )];

    #[test]
    fn steps_form_a_chain_between_the_dependencies_and_the_service() {
        let (stack, errors, _) = shop_of("f.yml", &FILE);
        assert_eq!(errors, [""; 0]);
        let last = [1, 2, 3].map(|index| stack.services[index].depends_on.last().unwrap().service.as_str());
        assert_eq!(last, ["shop_web-pre-start-2", "shop_db", "shop_web-pre-start-1"]);
        let step = stack.services[2].spec.clone().unwrap();
        assert_eq!((step.labels[PRE_START_LABEL].as_str(), step.ports.len()), ("shop_web", 0));
        let container = step.task.unwrap().container.unwrap();
        assert_eq!(container.args, ["migrate", "--all"]);
        assert_eq!(container.env, ["A=a", "B=step", "GITLAB_HOME=/srv"]);
    }

    #[test]
    fn a_step_without_an_image_gets_the_digest_of_its_service() {
        let mut stack = shop_of("f.yml", &FILE).0;
        task_of(&mut stack, "web").unwrap().container.as_mut().unwrap().image = "web@sha256:a".into();
        share_images(&mut stack, &loaded("f.yml", &FILE).0.project);
        let images = ["web-pre-start-1", "web-pre-start-2"]
            .map(|key| task_of(&mut stack, key).unwrap().container.clone().unwrap().image);
        assert_eq!(images, ["web@sha256:a", "tool"]);
    }

    #[test]
    fn steps_that_cannot_be_honored_are_rejected() {
        for (keys, expected) in [
            ("pre_start: [{per_replica: true}]", "true is not supported"),
            ("pre_start: [{ports: []}]", "unknown key"),
            ("pre_start: [{command: a}, {command: b}]", "rename that service"),
            ("pre_start: [{command: a}], volumes: ['/a:/a'], deploy: {mode: global}", "own data at /a"),
        ] {
            let text = format!("services:\n  web-pre-start-2: {{image: x}}\n  web: {{image: x, {keys}}}");
            let errors = shop_of("f.yml", &[("f.yml", text.as_str())]).1;
            assert!(errors.concat().contains(expected), "{keys}: {errors:?}");
        }
    }
}
