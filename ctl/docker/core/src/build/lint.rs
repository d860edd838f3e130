//! `docker build --check`.

use super::{buildkit::GatewayResult, printable};
use crate::engine::go_arch;
use base64::{Engine, prelude::BASE64_STANDARD};
use build_core::{diagnostic::Diagnostic, plan, planner};
use proto::wire::{BuildOptions, named_build_context::Remote};
use serde_json::{Value, json};

/// Checks a Dockerfile, and returns the report in the format of BuildKit's linter. As there, a warning fails the check.
pub fn check(dockerfile: &[u8], options: &BuildOptions) -> GatewayResult {
    let report = planner::check(dockerfile, &plan_options(options));
    let name = &options.dockerfile_name;
    let warning = |warning: &Diagnostic| json!({"ruleName": "Dockerfile", "detail": printable(&warning.message), "location": location(warning)});
    let mut results = json!({
        "warnings": report.warnings.iter().map(warning).collect::<Vec<Value>>(),
        "sources": [{"filename": name, "language": "Dockerfile", "data": BASE64_STANDARD.encode(dockerfile)}],
    });
    if let Some(first) = report.errors.first() {
        let errors: Vec<String> = report.errors.iter().map(|error| error.render(name)).collect();
        results["buildError"] =
            json!({"message": printable(&errors.join("\n")), "location": location(first)});
    }
    let code = if report.errors.is_empty() && report.warnings.is_empty() { "0" } else { "1" };
    let metadata = [("result.json", results.to_string()), ("result.statuscode", code.to_owned())];
    let metadata = metadata.map(|(key, value)| (key.to_owned(), value.into_bytes()));
    GatewayResult { reference: None, metadata: metadata.into() }
}

fn location(diagnostic: &Diagnostic) -> Value {
    let ranges =
        diagnostic.position.iter().map(|at| json!({"start": {"line": at.line}, "end": {"line": at.line}}));
    json!({"ranges": ranges.collect::<Vec<Value>>()})
}

fn plan_options(options: &BuildOptions) -> plan::Options {
    let own = format!("linux/{}", go_arch(std::env::consts::ARCH));
    let contexts = options.contexts.iter().map(|context| match &context.remote {
        Some(Remote::Image(image)) => (context.name.clone(), Some(image.clone())),
        Some(Remote::Url(_)) | None => (context.name.clone(), None),
    });
    plan::Options {
        target: Some(options.target.clone()).filter(|target| !target.is_empty()),
        build_args: options.build_args.clone().into_iter().collect(),
        labels: options.labels.clone().into_iter().collect(),
        contexts: contexts.collect(),
        target_platform: if options.platform.is_empty() { own.clone() } else { options.platform.clone() },
        build_platform: own,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_fails_the_check_with_its_line() {
        let options = BuildOptions { dockerfile_name: "D".into(), ..Default::default() };
        assert_eq!(check(b"FROM scratch\n", &options).metadata["result.statuscode"], b"0");
        let failed = check(b"FROM scratch\nCPOY a b\n", &options).metadata;
        assert_eq!(failed["result.statuscode"], b"1");
        let results: Value = serde_json::from_slice(&failed["result.json"]).unwrap();
        assert!(results["buildError"]["message"].as_str().unwrap().starts_with("D:2:1: "), "{results}");
        assert_eq!(results["buildError"]["location"]["ranges"][0]["start"]["line"], 2);
    }
}
