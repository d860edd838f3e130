//! Converts Compose text in tests.

use super::stack_spec;
use compose::{Files, Report, Source};
use proto::wire;
use std::{collections::BTreeMap, io, path::Path};

/// What a test makes up, and the fixtures of the reader.
struct Given(BTreeMap<String, String>);

impl Files for Given {
    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        if let Some(text) = self.0.get(path) {
            return Ok(text.clone().into_bytes());
        }
        let Some(name) = path.strip_prefix("/project/") else { return Err(io::ErrorKind::NotFound.into()) };
        std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("../compose/tests/fixtures").join(name))
    }
}

/// A file as it is read.
pub fn loaded(name: &str, given: &[(&str, &str)]) -> (compose::Loaded, Report) {
    let given = given.iter().map(|(name, text)| (format!("/project/{name}"), text.to_string()));
    let files = Given(given.collect());
    let report = Report::default();
    let paths = [format!("/project/{name}")];
    let variable = |name: &str| (name == "GITLAB_HOME").then(|| "/srv".to_owned());
    let source = Source {
        paths: &paths,
        directory: None,
        env_files: &[],
        files: &files,
        variable: &variable,
        keeps_variables: false,
    };
    let loaded = compose::read(&source, &["*".to_owned()], &report).expect("there is a tree");
    (loaded, report)
}

/// The stack `shop` of a file, or its errors.
pub fn shop_of(name: &str, given: &[(&str, &str)]) -> (wire::StackSpec, Vec<String>, Vec<String>) {
    let (loaded, report) = loaded(name, given);
    let spec = stack_spec(&loaded.project, "shop", &report);
    let texts = |findings: Vec<compose::Finding>| {
        findings.iter().map(|finding| finding.to_string().replace("/project/", "")).collect()
    };
    (spec, texts(report.errors()), texts(report.warnings()))
}

/// Converts a valid file.
pub fn shop(text: &str) -> wire::StackSpec {
    let (spec, errors, _) = shop_of("f.yml", &[("f.yml", text)]);
    assert_eq!(errors, [""; 0]);
    spec
}
