//! The source key: a hash of a build's inputs. Unlike the image's digest, it depends on neither the builder nor its cache.

use crate::{
    cache::Key,
    plan::{ImageRequest, Mount, Operation, Plan, Source},
};
use serde_json::Value;

/// Hashes a plan. `identify` returns the identity of an image, and the caller appends the files that the steps read.
pub fn of_plan(plan: &Plan, identify: impl Fn(&ImageRequest) -> String) -> Key {
    let and_source = |key: Key, source: &Source| match source {
        Source::Scratch => key.and("scratch"),
        Source::Image(request) => key.and("image").and(identify(request)),
        Source::Stage(index) => key.and("stage").and(index.to_string()),
        Source::Context(name) => key.and("context").and(name),
    };
    // The history has the times at which the base image was built.
    let config = plan.config.clone().into_iter().filter(|(name, _)| name != "history").collect();
    let mut key = Key::new("source", "").and(Value::Object(config).to_string());
    for stage in &plan.stages {
        key = and_source(key.and("from"), &stage.base);
        for operation in stage.steps.iter().filter_map(|step| step.operation.as_ref()) {
            key = Key::of_step("", &stage.platform, &key.finish(), operation);
            match operation {
                Operation::Copy(copy) => key = and_source(key, &copy.from),
                Operation::Run(run) => {
                    for mount in &run.mounts {
                        if let Mount::Bind { from, .. } | Mount::Cache { from, .. } = mount {
                            key = and_source(key, from);
                        }
                    }
                }
                Operation::Workdir { .. } => {}
            }
        }
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        dockerfile,
        plan::Options,
        planner::{self, Planned},
    };
    use std::collections::BTreeMap;

    fn key(text: &str) -> String {
        let options = Options {
            build_platform: "linux/amd64".into(),
            target_platform: "linux/amd64".into(),
            ..Default::default()
        };
        let file = dockerfile::parse(text.as_bytes()).unwrap();
        let Ok(Planned::Ready(plan)) = planner::plan(&file, &options, &BTreeMap::new()) else {
            panic!("cannot plan {text}");
        };
        of_plan(&plan, |request| request.reference.clone()).finish()
    }

    #[test]
    fn instructions_change_the_key_and_comments_do_not() {
        let text = "FROM scratch AS a\nRUN make\nFROM a\nCOPY --from=a /x /y\nCMD serve\n";
        assert_eq!(key(text), key(&format!("# comment\n{text}")));
        for (old, new) in [("make", "test"), ("--from=a ", ""), ("FROM a", "FROM scratch"), ("serve", "work")]
        {
            assert_ne!(key(text), key(&text.replace(old, new)), "{old}");
        }
    }
}
