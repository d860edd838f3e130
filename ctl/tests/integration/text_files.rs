//! Selection, decoding and size limits of the files that the CLI reads.

use crate::fake::{Fake, Script};
use std::{fs, path::Path};
use tempfile::TempDir;

const APP: &[u8] = b"services: {app: {image: 'app:${TAG:-default}'}}\n";

fn project(files: &[(&str, &[u8])]) -> TempDir {
    let directory = tempfile::tempdir().expect("a temporary directory");
    fs::create_dir(directory.path().join("sub")).expect("a writable directory");
    for (name, bytes) in files {
        fs::write(directory.path().join(name), bytes).expect("a writable directory");
    }
    directory
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// The exit code and the combined output of `stack config`.
async fn config(directory: &Path, variables: &[(&str, &str)]) -> (Option<i32>, String) {
    let fake = Fake::start(Script::default());
    let mut command = fake.command(&["stack", "config"]);
    let output =
        command.current_dir(directory).envs(variables.iter().copied()).output().await.expect("shoal runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

async fn assert_prints(directory: &Path, variables: &[(&str, &str)], expected: &[&str]) {
    let (code, output) = config(directory, variables).await;
    assert!(code == Some(0) && expected.iter().all(|text| output.contains(text)), "{expected:?}: {output}");
}

#[tokio::test]
async fn every_file_of_a_project_is_decoded() {
    let compose = utf16(
        "services:\r\n  app:\r\n    image: app:$TAG\r\n    env_file: [a.env, {path: b.env, format: raw}]\r\n",
    );
    let directory = project(&[
        ("compose.yaml", &compose),
        (".env", &utf16("TAG=7\r\n")),
        ("a.env", "CITY=Köln\r\n".as_bytes()),
        ("b.env", b"\xef\xbb\xbfRAW=yes1\r\n"),
    ]);
    assert_prints(directory.path(), &[], &["app:7", "Köln", " RAW: yes1\n"]).await;
}

#[tokio::test]
async fn another_encoding_is_an_error_that_names_the_file_and_line() {
    let compose = b"services: {app: {image: app, env_file: a.env}}\n";
    for name in ["compose.yaml", ".env", "a.env"] {
        let directory = project(&[("compose.yaml", compose), ("a.env", b""), (name, b"\n# K\xf6ln\n")]);
        let (code, output) = config(directory.path(), &[]).await;
        let is_named =
            output.contains(name) && output.contains("line 2 is not valid UTF-8: save the file as UTF-8");
        assert!(code == Some(2) && is_named, "{name}: {output}");
    }
}

#[tokio::test]
async fn an_unreadable_dotenv_is_an_error_but_a_directory_is_not() {
    let directory = project(&[("compose.yaml", APP)]);
    let dotenv = directory.path().join(".env");
    fs::File::create(&dotenv).unwrap().set_len(1 << 33).unwrap();
    let (code, output) = config(directory.path(), &[]).await;
    assert!(code == Some(2) && output.contains(".env: cannot be read: the file exceeds"), "{output}");
    fs::remove_file(&dotenv).unwrap();
    fs::create_dir(&dotenv).unwrap();
    assert_prints(directory.path(), &[], &["app:default"]).await;
}

#[tokio::test]
async fn compose_file_selects_the_files() {
    let directory = project(&[
        (".env", b"COMPOSE_FILE=sub/a.yml:b.yml\nTAG=local\n"),
        ("other.env", b"COMPOSE_FILE=sub/a.yml\nTAG=other\n"),
        ("sub/.env", b"TAG=project\nWHO=project\n"),
        ("sub/a.yml", APP),
        ("b.yml", b"services: {app: {user: $WHO}}"),
        ("c.yml", b"services: {app: {user: third}}"),
    ]);
    assert_prints(directory.path(), &[], &["app:local", "user: project"]).await;
    let variables = [("COMPOSE_FILE", "sub/a.yml;c.yml"), ("COMPOSE_PATH_SEPARATOR", ";")];
    assert_prints(directory.path(), &variables, &["user: third"]).await;
    assert_prints(directory.path(), &[("COMPOSE_ENV_FILES", "other.env")], &["app:other"]).await;
}

#[tokio::test]
async fn default_files_are_found_in_a_parent_directory() {
    let directory = project(&[
        ("compose.yaml", APP),
        ("docker-compose.yml", b"unused"),
        ("docker-compose.override.yml", b"services: {app: {user: over}}"),
    ]);
    assert_prints(&directory.path().join("sub"), &[], &["user: over", "docker-compose.yml: ignored"]).await;
}

#[tokio::test]
async fn daemon_json_may_be_utf16() {
    let directory = project(&[("daemon.json", &utf16("{\"debug\": true}\r\n"))]);
    let dockerd = directory.path().join("dockerd");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_shoal"), &dockerd).unwrap();
    let mut command = tokio::process::Command::new(dockerd);
    command.args(["--validate", "--config-file", "daemon.json"]).current_dir(directory.path());
    let output = command.output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
async fn the_env_file_option_is_decoded() {
    let directory = project(&[("vars.env", &utf16("A=1\r\nB 2\r\n"))]);
    let fake = Fake::start(Script::default());
    let mut command = fake.command(&["service", "create", "--env-file", "vars.env", "app"]);
    let stderr = command.current_dir(directory.path()).output().await.unwrap().stderr;
    let stderr = String::from_utf8(stderr).unwrap();
    assert!(stderr.contains("vars.env line 2: variable name `B`"), "{stderr}");
}
