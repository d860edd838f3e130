//! Files that are small and mean a lot: the reader rejects them. Quadratic work would exceed the test runner's timeout.

use compose::{Files, Report, Source};
use proptest::prelude::*;
use std::{collections::BTreeMap, io};

struct Given<'a>(BTreeMap<String, String>, &'a dyn Fn(&str) -> Option<String>);

impl Files for Given<'_> {
    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        let name = path.strip_prefix("/p/").unwrap_or(path);
        let text = self.0.get(name).cloned().or_else(|| (self.1)(name));
        text.map(String::into_bytes).ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

/// The errors of `a.yml` among these files.
fn errors(files: &[(&str, String)], made_up: &dyn Fn(&str) -> Option<String>) -> Vec<String> {
    let files = files.iter().map(|(name, text)| (name.to_string(), text.clone())).collect();
    let report = Report::default();
    let paths = ["/p/a.yml".to_owned()];
    let files = Given(files, made_up);
    let source = Source {
        paths: &paths,
        directory: None,
        env_files: &[],
        files: &files,
        variable: &|_| None,
        keeps_variables: false,
    };
    compose::read(&source, &["*".to_owned()], &report);
    report.errors().iter().map(ToString::to_string).collect()
}

fn lines(count: usize, line: impl Fn(usize) -> String) -> String {
    (0..count).map(|nth| line(nth) + "\n").collect()
}

#[test]
fn what_grows_without_end_is_refused() {
    let none = &|_: &str| None;
    let long = "x".repeat(100_000);
    let aliases = format!("a: &a {long}\nb: [{}]\n", "*a, ".repeat(20_000));
    let doubled = "A=0123456789\n".to_owned() + &lines(60, |_| "A=$A$A".into());
    let growing = format!("services:\n  a:\n    image: x\n    command: [{}]\n", "$L, ".repeat(20_000));
    let base = lines(5_000, |nth| format!("      V{nth}: 1"));
    let extended = lines(900, |nth| format!("  s{nth}: {{extends: base}}"));
    let ports = format!("services: {{a: {{image: x, ports: [{}]}}}}", "1-65535, ".repeat(1_000));
    let twice = |name: &str| {
        let nth: usize = name.strip_suffix(".yml")?.parse().ok()?;
        Some(format!("include: [{0}.yml, {0}.yml]\nservices: {{s{nth}: {{image: x}}}}", nth + 1))
    };
    for (what, files, made_up) in [
        ("values", vec![("a.yml", aliases)], none as &dyn Fn(&str) -> Option<String>),
        ("values", vec![("a.yml", "services: {a: {image: x}}".into()), (".env", doubled)], none),
        ("values", vec![("a.yml", growing), (".env", format!("L={long}"))], none),
        ("values", vec![("a.yml", format!("services:\n  base:\n    environment:\n{base}{extended}"))], none),
        ("values", vec![("a.yml", ports)], none),
        ("values", vec![("a.yml", format!("services:\n  a:\n    command: {}", "a ".repeat(500_001)))], none),
        (
            "values",
            vec![("a.yml", format!("a: {}", "$L".repeat(100_000))), (".env", format!("L={long}"))],
            none,
        ),
        ("recursion limit", vec![("a.yml", "[".repeat(100_000))], none),
        ("deep", vec![("a.yml", format!("a: {}1{}", "{a: ".repeat(150), "}".repeat(150)))], none),
        ("deep", vec![("a.yml", lines(1_000, |nth| " ".repeat(nth) + "a:"))], none),
        ("more than", vec![("a.yml", "include: [0.yml]\nservices: {a: {image: x}}".into())], &twice),
        (
            "the extends chain exceeds the limit",
            vec![(
                "a.yml",
                format!("services:\n{}", lines(900, |nth| format!("  s{nth}: {{extends: s{}}}", nth + 1))),
            )],
            none,
        ),
        (
            "services exceed the limit of 1000 per stack",
            vec![("a.yml", format!("services:\n{}", lines(9_000, |nth| format!("  s{nth}: {{image: x}}"))))],
            none,
        ),
    ] {
        let errors = errors(&files, made_up);
        let shown: String = files[0].1.chars().take(60).collect();
        let said = errors.iter().take(3).map(|error| error.chars().take(300).collect::<String>());
        assert!(errors.iter().any(|error| error.contains(what)), "{shown}: {:?}", said.collect::<Vec<_>>());
    }
}

#[test]
fn what_is_only_long_is_read() {
    let service = |key: &str, items: &str| format!("services:\n  a:\n    image: x\n    {key}:\n{items}");
    let list = lines(40_000, |nth| format!("      - V{nth}=1"));
    let map = lines(40_000, |nth| format!("      V{nth}: 1"));
    let chain = lines(900, |nth| {
        format!(
            "  s{nth}: {{image: x, depends_on: [{}]}}",
            if nth == 0 { String::new() } else { format!("s{}", nth - 1) }
        )
    });
    for text in [
        service("environment", &list),
        service("environment", &map),
        service("cap_add", &list),
        format!("services:\n{chain}"),
    ] {
        assert_eq!(errors(&[("a.yml", text)], &|_| None), [""; 0]);
    }
    let wrong = lines(20_000, |_| "      - nothing".into());
    assert_eq!(errors(&[("a.yml", service("ports", &wrong))], &|_| None).len(), 20_000);
}

proptest! {
    /// Files that include and extend each other in any way, also in circles.
    #[test]
    fn any_web_of_files_is_survived(
        web in prop::collection::vec((prop::collection::vec(0usize..5, 0..3), 0usize..5, 0usize..3, any::<bool>()), 5),
    ) {
        let names = ["a.yml", "b.yml", "c/d.yml", "c/e.yml", "f.yml"];
        let files: Vec<(&str, String)> = web.iter().zip(names).map(|((included, base, service, one), name)| {
            let up = if name.starts_with("c/") { "../" } else { "" };
            let included: Vec<String> = included.iter().map(|&nth| format!("{up}{}", names[nth])).collect();
            let extends = if *one { format!("s{service}") } else { format!("{{file: {up}{}, service: s{service}}}", names[*base]) };
            let text = format!("include: [{}]\nservices: {{s0: {{image: x}}, s1: {{extends: {extends}}}, s2: {{extends: s1}}}}", included.join(", "));
            (name, text)
        }).collect();
        errors(&files, &|_| None);
    }
}
