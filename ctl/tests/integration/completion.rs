//! What shells offer once they have read the scripts of `shoal completion`.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::fake::{Fake, Script};
use proto::wire::{Service, ServiceSpec};
use std::{env, fs, io::ErrorKind, path::Path};
use tokio::process::Command;

/// What each shell does to say what it offers for the last of some words.
const SHELLS: [(&str, &[&str], &str); 3] = [
    (
        "bash",
        &["-c"],
        r#"source "$SCRIPT"; COMP_WORDS=("$0" "$@"); COMP_CWORD=$#; COMP_LINE="$0 $*"; COMP_POINT=${#COMP_LINE}; _shoal_or_names "$0" "${!#}" ""; echo "${COMPREPLY[*]}""#,
    ),
    (
        "zsh",
        &["-f", "-c"],
        // Its own functions work only while a person types.
        r#"compdef() { }; source "$SCRIPT"; compadd() { print -r -- $names }; _default() { }; shoal_words=("$0" "${@[1,-2]}"); _shoal_or_names"#,
    ),
    ("fish", &["--no-config", "-c"], r#"source $SCRIPT; complete -C "$argv""#),
];

fn with_service(name: &str) -> Fake {
    let spec = ServiceSpec { name: name.into(), ..Default::default() };
    Fake::start(Script { service: Service { spec: Some(spec), ..Default::default() }, ..Default::default() })
}

/// What a shell offers for the last of these words; `None` if it is not installed.
async fn offered(
    fake: &Fake,
    (shell, options, ask): (&str, &[&str], &str),
    words: &[&str],
) -> Option<String> {
    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("script");
    fs::write(&script, fake.shoal(&["completion", shell]).await.stdout).unwrap();
    let programs = Path::new(env!("CARGO_BIN_EXE_shoal")).parent().unwrap();
    let path = format!("{}:{}", programs.display(), env::var("PATH").unwrap());
    let mut command = Command::new(shell);
    command.args(options).args([ask, "shoal"]).args(words).current_dir(folder.path());
    command.env("SCRIPT", &script).env("HOME", folder.path()).env("PATH", path);
    match command.env("SHOAL_HOST", fake.host()).output().await {
        Ok(said) => Some(String::from_utf8_lossy(&said.stdout).trim().to_owned()),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            test_skip::missing_tool(shell);
            None
        }
        Err(error) => panic!("{shell}: {error}"),
    }
}

#[tokio::test]
async fn every_shell_completes_names_where_a_command_takes_them() {
    let fake = with_service("web");
    for shell in SHELLS {
        for words in [
            &["service", "logs", ""][..],
            &["service", "logs", "we"],
            &["container", "logs", "we"],
            &["events", "we"],
            &["--host", &fake.host(), "service", "logs", "we"],
        ] {
            let offered = offered(&fake, shell, words).await;
            assert_eq!(offered.as_deref().unwrap_or("web"), "web", "{} {words:?}", shell.0);
        }
    }
}

#[tokio::test]
async fn bash_completes_options_and_verbs_without_asking_for_names() {
    let fake = with_service("web");
    for (words, expected) in
        [(["service", "logs", "--fo"], "--follow"), (["service", "rollout", "pa"], "pause")]
    {
        assert_eq!(offered(&fake, SHELLS[0], &words).await.unwrap(), expected, "{words:?}");
    }
    assert!(fake.script().calls.is_empty());
}

#[tokio::test]
async fn a_name_that_is_a_command_is_not_run_by_who_completes_it() {
    let folder = tempfile::tempdir().unwrap();
    let trace = folder.path().join("trace");
    let fake = with_service(&format!("web$(touch${{IFS}}{})", trace.display()));
    for shell in SHELLS {
        let offered = offered(&fake, shell, &["service", "logs", ""]).await.unwrap_or_default();
        assert!(!offered.contains("web") && !trace.exists(), "{}: {offered}", shell.0);
    }
}

#[tokio::test]
async fn a_command_that_runs_something_is_not_run_by_who_completes_it() {
    let fake = with_service("web");
    for shell in SHELLS {
        offered(&fake, shell, &["run", "node", ""]).await;
        assert!(fake.script().calls.is_empty(), "{}", shell.0);
    }
}

#[tokio::test]
async fn the_script_for_zsh_asks_for_names_in_the_place_of_files() {
    let script = with_service("web").shoal(&["completion", "zsh"]).await.stdout;
    for part in [
        "\n_shoal() {\n    local -a shoal_words\n",
        "':service -- Service name or ID:_shoal_or_names' \\\n",
        "':file -- Backup file:_default' \\\n",
    ] {
        assert!(script.contains(part), "{part}");
    }
}
