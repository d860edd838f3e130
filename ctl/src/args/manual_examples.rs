//! Checks that the commands in the code blocks of the README and `docs/` parse.

use super::Cli;
use crate::parse::words;
use clap::Parser;
use std::{fs, path::Path};

/// Returns the words of each `shoal` command in a page's shell blocks.
fn commands(page: &str) -> Vec<Vec<String>> {
    let page = page.replace("\\\n", "");
    let mut found = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        let prompt = match block.lines().next() {
            Some("sh") => "",
            Some("console") => "$ ",
            _ => continue,
        };
        let lines = block.lines().filter_map(|line| line.trim().strip_prefix(prompt));
        let lines = lines.filter_map(|line| words::split(line.split(" # ").next()?).ok());
        for line in lines {
            let ends = |word: &String| word.starts_with(['|', '&', '<', '>']) || word.starts_with("2>");
            found.extend(
                line.split(ends).filter(|words| words.len() > 1 && words[0] == "shoal").map(Vec::from),
            );
        }
    }
    found
}

fn check(path: &Path, checked: &mut usize, errors: &mut String) {
    if path.is_dir() {
        fs::read_dir(path).unwrap().for_each(|entry| check(&entry.unwrap().path(), checked, errors));
    } else if path.extension().is_some_and(|extension| extension == "md") {
        for words in commands(&fs::read_to_string(path).unwrap()) {
            *checked += 1;
            if let Some(error) = Cli::try_parse_from(&words).err().filter(clap::Error::use_stderr) {
                *errors += &format!("{}: {}\n{error}\n", path.display(), words.join(" "));
            }
        }
    }
}

#[test]
fn each_command_in_the_manual_parses() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let (mut checked, mut errors) = (0, String::new());
    for name in ["README.md", "docs"] {
        check(&root.join(name), &mut checked, &mut errors);
    }
    assert!(checked > 200 && errors.is_empty(), "of {checked} commands:\n{errors}");
}
