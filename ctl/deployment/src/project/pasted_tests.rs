//! A pasted stack reads nothing of the process. The files and variables that these tests name do exist.

use super::pasted::load;
use crate::{TextDeployment, text::Pasted};
use proto::{model::variables::STORED_BYTES_MAX, wire::ApplyStackRequest};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");

/// Converts a file with one service, to which `rest` is appended. Returns the request and the warnings.
fn paste(rest: &str, variables: &str) -> Result<(ApplyStackRequest, String), String> {
    let text = format!("services:\n  web:\n    image: nginx\n{rest}\n");
    let variables = variables.split_once('=').into_iter().collect();
    let stack = TextDeployment { stack: "shop".into(), text, variables, ..Default::default() };
    let (project, output) = (load(&stack).map_err(|error| error.to_string())?, Pasted::default());
    let request = project.request(&output, false, false).map_err(|error| error.to_string())?;
    Ok((request, output.messages.take().concat()))
}

#[track_caller]
fn assert_rejected(rest: &str, variables: &str, expected: &str) {
    let error = paste(rest, variables).unwrap_err();
    assert!(error.contains(expected), "{error}");
}

fn environment(request: ApplyStackRequest) -> Vec<String> {
    request.spec.unwrap().services.remove(0).spec.unwrap().task.unwrap().container.unwrap().env
}

#[test]
fn every_reference_to_a_file_is_rejected() {
    for rest in [
        "include: ['FILE']",
        "include: [{path: compose.yaml, env_file: 'FILE'}]",
        "    extends: {file: 'FILE', service: base}",
        "    env_file: 'FILE'",
        "    env_file: [{path: 'FILE', required: false}]",
        "    label_file: 'FILE'",
        "    security_opt: ['seccomp=FILE']",
        "secrets: {key: {file: 'FILE'}}",
        "configs: {site: {file: 'FILE'}}",
    ] {
        for file in [FILE, "Cargo.toml", "-"] {
            assert_rejected(&rest.replace("FILE", file), "", "a pasted stack cannot read files");
        }
    }
}

#[test]
fn builds_and_relative_binds_are_rejected() {
    assert_rejected("    build: .", "", "cannot build images");
    for rest in [
        "    volumes: ['./data:/data']",
        "    volumes: ['../../../../../../srv:/data']",
        "    volumes: ['~/data:/data']",
        "    volumes: [{type: bind, source: data, target: /data}]",
        "volumes: {data: {driver: local, driver_opts: {type: none, o: bind, device: ./data}}}",
    ] {
        assert_rejected(rest, "", "no project or home directory");
    }
    paste("    volumes: ['/srv:/data']", "").unwrap();
}

#[test]
fn the_environment_of_the_process_is_not_visible() {
    assert!(std::env::var_os("PATH").is_some());
    for rest in ["    environment: [PATH, B]", "    environment: {PATH: null, B: null}"] {
        let (request, warnings) = paste(rest, "B=${PATH}").unwrap();
        assert_eq!(environment(request), ["B=${PATH}"]);
        assert!(warnings.contains("PATH is omitted"), "{warnings}");
    }
    let (request, _) = paste("    environment: ['A=${PATH}']", "").unwrap();
    assert_eq!(request.spec.unwrap().variables.unwrap().unset, ["PATH"]);
    assert_rejected("secrets: {key: {environment: PATH}}", "", "variable PATH is not set");
    assert_rejected("configs: {site: {environment: PATH}}", "", "variable PATH is not set");
}

#[test]
fn the_pasted_variables_are_the_dotenv_file() {
    let (request, _) = paste("    env_file: .env\n    environment: ['B=${A}']", "A=1").unwrap();
    assert_eq!(environment(request), ["A=1", "B=1"]);
}

#[test]
fn a_secret_is_not_in_the_spec_that_diffs_show_and_no_credentials_are_sent() {
    let (request, warnings) =
        paste("    secrets: [key]\nsecrets: {key: {environment: KEY}}", "KEY=hunter2").unwrap();
    assert_eq!(request.contents[0].data, b"hunter2");
    assert!(!format!("{:?}{warnings}", request.spec).contains("hunter2"));
    assert!(request.registry_logins.is_empty());
}

#[test]
fn oversized_input_and_alias_bombs_are_rejected() {
    let large = "#".repeat(STORED_BYTES_MAX + 1);
    assert_rejected(&large, "", "exceeds the limit");
    assert_rejected("", &format!("A={large}"), "KiB in total");
    let level = |n: usize| format!("x-{n}: &a{n} [*a{0}, *a{0}]\n", n - 1);
    let bomb: String = (1..40).map(level).collect();
    assert_rejected(&format!("x-0: &a0 [x]\n{bomb}"), "", "exceeds the limit");
}

#[test]
fn the_name_defaults_to_that_of_the_file() {
    let name = |head: &str| {
        let text = format!("{head}\nservices: {{web: {{image: nginx}}}}");
        load(&TextDeployment { text, ..Default::default() }).map(|project| project.stack)
    };
    assert_eq!(name("name: blog").unwrap(), "blog");
    assert!(name("").unwrap_err().to_string().contains("a stack name is required"));
}
