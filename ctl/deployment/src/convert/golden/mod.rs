//! The specs that Compose files produce. A changed spec replaces tasks at the next deployment.
//!
//! `SHOAL_WRITE=1` records new cases. It never changes a recorded one.

mod flatten;

use crate::convert::stack_spec;
use compose::{Files, Report, Source};
use std::{collections::BTreeMap, env, fs, io};

const DIRECTORY: &str = "src/convert/golden";

/// The objects that the lines of `services.txt` can refer to.
const OBJECTS: &str = "
networks: {front: , back: , outer: {external: true}, same: {external: true, name: outer}, host: {external: true}}
volumes:
  data:
  outer: {external: true}
  nfs: {name: exact, driver: local, driver_opts: {type: nfs, o: 'addr=10.0.0.1,rw', device: ':/a'}, labels: [a=top]}
secrets: {key: {file: key}, outer: {external: true}, same: {external: true, name: outer}}
configs: {site: {content: x}, named: {name: exact, content: x}}
";

/// A `compose.yaml` in the directory of the loader's fixtures.
struct Fixtures<'a>(&'a str);

impl Files for Fixtures<'_> {
    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        match path.trim_start_matches("/project/") {
            "compose.yaml" => Ok(self.0.into()),
            "db.env" => Ok("A=1".into()),
            "open.json" => Ok(r#"{"defaultAction": "SCMP_ACT_ALLOW"}"#.into()),
            name => fs::read(format!("../compose/tests/fixtures/{name}")),
        }
    }
}

/// Returns the flattened spec of a file, or `None` if the file has errors.
#[allow(clippy::print_stderr, reason = "a failed test shows why a file was rejected")]
fn convert(file: &str, text: &str) -> Option<Vec<String>> {
    let source = Source {
        paths: &[format!("/project/{file}")],
        directory: None,
        env_files: &[],
        files: &Fixtures(text),
        variable: &|name| (name == "GITLAB_HOME").then(|| "/srv".to_owned()),
        keeps_variables: false,
    };
    let report = Report::default();
    let loaded = compose::read(&source, &["*".to_owned()], &report);
    let mut spec = loaded.map(|loaded| stack_spec(&loaded.project, "shop", &report));
    // 0.2 ignored kernel options, and the managers replace no task just to add them.
    for service in spec.iter_mut().flat_map(|spec| &mut spec.services) {
        let spec = service.spec.as_mut()?;
        spec.task.as_mut()?.container.as_mut()?.kernel = None;
        // It only decides whether a failed release is rolled back.
        spec.update.iter_mut().chain(&mut spec.rollback).for_each(|it| it.pause_is_explicit = false);
    }
    report.errors().iter().for_each(|error| eprintln!("{error}"));
    spec.filter(|_| !report.has_errors()).map(|spec| flatten::stack(&spec))
}

fn read(file: &str) -> String {
    fs::read_to_string(format!("{DIRECTORY}/{file}")).unwrap()
}

/// Splits a file at its `=== TITLE` lines.
fn sections(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("=== ").skip(1).map(|section| section.split_once('\n').unwrap())
}

fn compare<'a>(file: &str, cases: impl Iterator<Item = (&'a str, Option<Vec<String>>)>) {
    let golden = read(file);
    let recorded: BTreeMap<&str, &str> = sections(&golden).collect();
    let mut all = String::new();
    for (title, lines) in cases {
        let lines = lines.unwrap_or_else(|| vec!["rejected".to_owned()]);
        let actual: String = lines.into_iter().map(|line| line + "\n").collect();
        if let Some(expected) = recorded.get(title) {
            assert!(actual == *expected, "{title}\nexpected:\n{expected}actual:\n{actual}");
        }
        all += &format!("=== {title}\n{actual}");
    }
    if env::var_os("SHOAL_WRITE").is_some() {
        fs::write(format!("{DIRECTORY}/{file}"), all).unwrap();
    } else {
        assert!(all == golden, "{file} has other cases: run this test with SHOAL_WRITE=1");
    }
}

#[test]
fn whole_files_keep_their_specs() {
    let cases = read("stacks.txt");
    let specs = sections(&cases)
        .map(|(title, text)| (title, convert(if text.is_empty() { title } else { "compose.yaml" }, text)));
    compare("stacks.golden.txt", specs);
}

#[test]
fn service_keys_keep_their_specs() {
    let with = |keys: &str| {
        let services = format!("services: {{db: {{image: db}}, web: {{image: app, {keys}}}}}");
        convert("compose.yaml", &(services + OBJECTS))
    };
    let plain = with("").unwrap();
    let difference = |lines: Vec<String>| -> Vec<String> {
        let removed = plain.iter().filter(|line| !lines.contains(line)).map(|line| format!("- {line}"));
        let added = lines.iter().filter(|line| !plain.contains(line)).map(|line| format!("+ {line}"));
        removed.chain(added).collect()
    };
    let cases = read("services.txt");
    let cases = cases.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    compare("services.golden.txt", cases.map(|keys| (keys, with(keys).map(difference))));
}
