//! Applies the `--change` instructions of `commit` and `import` to an image's config.

use super::{evaluator::Evaluator, state::State};
use crate::{
    diagnostic::{Diagnostic, Diagnostics, quote},
    dockerfile::{
        self,
        ast::{Command, Instruction},
    },
    plan::Options,
};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

const ALLOWED: &str =
    "CMD, ENTRYPOINT, ENV, EXPOSE, HEALTHCHECK, LABEL, ONBUILD, STOPSIGNAL, USER, VOLUME or WORKDIR";

/// Returns an image's `config` object after Dockerfile instructions that change no files. Its `ONBUILD` triggers do not run.
pub fn apply_changes(config: Map<String, Value>, changes: &[String]) -> Result<Map<String, Value>, String> {
    if changes.is_empty() {
        return Ok(config);
    }
    let describe = |errors: Vec<Diagnostic>| {
        let messages: Vec<String> = errors.into_iter().map(|error| error.message).collect();
        format!("invalid change: {}", messages.join("; "))
    };
    let file =
        dockerfile::parse(format!("FROM scratch\n{}\n", changes.join("\n")).as_bytes()).map_err(describe)?;
    let rejected = |keyword: &str| format!("{} is not a valid change command: use {ALLOWED}", quote(keyword));
    let [stage] = file.stages.as_slice() else { return Err(rejected("FROM")) };
    if let Some(instruction) = stage.instructions.iter().find(|instruction| !is_allowed(instruction)) {
        return Err(rejected(instruction.text.split(' ').next().unwrap_or_default()));
    }
    let is_path = |entry: &Value| entry.as_str().is_some_and(|entry| entry.starts_with("PATH="));
    let had_path = config.get("Env").and_then(Value::as_array).is_some_and(|env| env.iter().any(is_path));
    let image = Map::from_iter([("config".to_owned(), Value::Object(config))]);
    let (options, images) = (Options::default(), BTreeMap::new());
    let mut evaluator = Evaluator::new(&file, &options, &images, Diagnostics::default());
    let mut state = State::new(Some(&image), evaluator.target_platform.clone());
    if !had_path {
        // The default is available for expansion, but is not added to the image.
        state.env.remove("PATH");
    }
    evaluator.steps(0, &mut state, stage.instructions.iter().map(|instruction| (None, instruction)));
    let errors = evaluator.report().errors;
    if !errors.is_empty() {
        return Err(describe(errors));
    }
    Ok(match state.into_image(&BTreeMap::new(), None).remove("config") {
        Some(Value::Object(config)) => config,
        _ => Map::new(),
    })
}

fn is_allowed(instruction: &Instruction) -> bool {
    !matches!(
        instruction.command,
        Command::Arg(_) | Command::Copy(_) | Command::Maintainer(_) | Command::Run(_) | Command::Shell(_)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn changed(config: Value, changes: &[&str]) -> Result<Value, String> {
        let changes: Vec<String> = changes.iter().map(ToString::to_string).collect();
        apply_changes(config.as_object().unwrap().clone(), &changes).map(Value::Object)
    }

    #[test]
    fn changes_see_the_environment_and_keep_the_triggers() {
        let config = json!({ "Env": ["A=1"], "Cmd": ["old"], "OnBuild": ["RUN make"] });
        let changes = ["env B=$A", "EXPOSE 80", r#"ENTRYPOINT ["/app"]"#, "WORKDIR /w\nUSER app"];
        let expected = json!({
            "Env": ["A=1", "B=1"], "OnBuild": ["RUN make"], "ExposedPorts": { "80/tcp": {} },
            "Entrypoint": ["/app"], "WorkingDir": "/w", "User": "app",
        });
        assert_eq!(changed(config, &changes), Ok(expected));
    }

    #[test]
    fn other_instructions_and_invalid_values_are_rejected() {
        for (change, expected) in [
            ("RUN true", "`RUN` is not a valid change command"),
            ("FROM busybox", "`FROM` is not a valid change command"),
            ("EXPOSE many", "invalid change: invalid port"),
            ("NONSENSE", "invalid change: "),
        ] {
            let error = changed(json!({}), &[change]).unwrap_err();
            assert!(error.starts_with(expected), "{change}: {error}");
        }
    }
}
