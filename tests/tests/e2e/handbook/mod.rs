//! Follows `docs/handbook` from a laptop, on servers that share nothing.

mod page;

use crate::servers::site::{Machine, Site, repository};
use anyhow::{Context, Result, ensure};
use page::{Command, Step};
use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};
use tests::{cluster::SOON, images};

const SERVERS: u8 = 4;
const POLL: Duration = Duration::from_secs(1);

fn pages() -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(repository().join("docs/handbook"))?;
    let mut pages = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    pages.sort();
    Ok(pages)
}

/// Starts the machines, and the stand-ins for the internet's services.
fn machines(site: &Site) -> Result<BTreeMap<String, Machine>> {
    let mut machines = BTreeMap::from([("laptop".to_owned(), site.laptop()?)]);
    machines.insert("internet".to_owned(), site.server("internet", &["10.0.200."])?);
    for number in 1..=SERVERS {
        let name = format!("server{number}");
        machines.insert(name.clone(), site.server(&name, &[&format!("10.0.{number}.")])?);
    }
    for (name, archive) in [
        ("example-python:1", images::python()?),
        ("postgres:17", images::postgres_like_official()?),
        ("redis:8", images::database("redis")?),
    ] {
        fs::copy(archive, site.dir().join(format!("{}.tar", name.replace(':', "@"))))?;
    }
    fs::copy(repository().join("tests/tests/e2e/handbook/world.sh"), site.dir().join("world.sh"))?;
    machines["internet"].sh("sh $SHARED/world.sh serve")?;
    for machine in machines.values() {
        machine.sh("sh $SHARED/world.sh join")?;
    }
    fs::create_dir(site.dir().join("shop"))?;
    for file in ["Dockerfile", "shop.py"] {
        fs::copy(repository().join("deploy/shop").join(file), site.dir().join("shop").join(file))?;
    }
    Ok(machines)
}

/// Runs a command in the project's directory, and prints its output. Returns the first documented line that is missing there.
fn run<'a>(laptop: &Machine, command: &'a Command) -> Result<Option<&'a str>> {
    let shell = if command.asks() { r#"echo y | script -qec "$LINE" /dev/null"# } else { r#"sh -c "$LINE""# };
    let start = Instant::now();
    loop {
        let script = format!("cd $SHARED/shop; exec 2>&1; {shell}");
        let output = laptop.command(&script).env("LINE", &command.line).output()?;
        let text = String::from_utf8_lossy(&output.stdout);
        let (has_status, missing) =
            (output.status.code() == Some(command.status()), command.missing_line(&text));
        if has_status && missing.is_none() || !command.may_repeat() || start.elapsed() > 2 * SOON {
            eprintln!("$ {} ({:.0?})\n{text}", command.line, start.elapsed());
            ensure!(has_status, "`{}` ended with {}", command.line, output.status);
            return Ok(missing);
        }
        thread::sleep(POLL);
    }
}

#[test]
fn the_commands_of_the_handbook_print_what_it_shows() -> Result<()> {
    let site = Site::start()?;
    let machines = machines(&site)?;
    let (project, mut missing, mut commands) = (site.dir().join("shop"), Vec::new(), 0);
    for path in pages()? {
        for step in page::steps(&fs::read_to_string(&path)?).with_context(|| path.display().to_string())? {
            match step {
                Step::Command(command) => {
                    let line = run(&machines["laptop"], &command)?;
                    missing.extend(line.map(|line| format!("`{}` does not print: {line}", command.line)));
                    commands += 1;
                }
                Step::Hidden { machine, script } => {
                    let machine = &machines[if machine.is_empty() { "laptop" } else { &machine }];
                    machine.sh(&format!("cd $SHARED/shop; {script}"))?;
                }
                Step::Write { file, text } => fs::write(project.join(file), text)?,
                Step::Edit { file, old, new } => {
                    let text = fs::read_to_string(project.join(&file))?;
                    ensure!(text.matches(&old).count() == 1, "{file} does not have exactly one:{old}");
                    fs::write(project.join(file), text.replace(&old, &new))?;
                }
            }
        }
    }
    ensure!(commands > 0 && missing.is_empty(), "of {commands} commands: {missing:#?}");
    Ok(())
}
