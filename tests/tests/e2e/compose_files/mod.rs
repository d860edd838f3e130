//! Compose files as people have them, on a real cluster: deployed, deployed again, changed and removed, several at a time.

mod cases;

use anyhow::{Context, Result, ensure};
use cases::{Case, ROUNDS};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::Command,
};
use tests::{
    cluster::{SOON, TestCluster},
    images,
};

/// Ids of tasks by service.
type Tasks = BTreeMap<String, BTreeSet<String>>;

#[test]
fn the_files_that_people_have_are_deployed_changed_and_removed() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    let folder = made_ready(&cluster)?;
    for cases in ROUNDS {
        fs::write(folder.join(".env"), variables("first"))?;
        let made = deploy(&cluster, &folder, cases, false)?;
        for (case, said) in cases.iter().zip(&made) {
            let services = said.lines().filter(|line| line.starts_with("Creating service ")).count();
            ensure!(services == case.runs.split(',').count(), "{}: {said}", case.name);
            let runs = runs(&cluster, case.name)?;
            ensure!(runs == case.runs, "{} runs {runs}", case.name);
            for &port in case.answers {
                cluster.wait_until(&format!("{} answers at port {port}", case.name), SOON, || {
                    Ok(cluster.http("m1", "w1", port)?.contains("standing in"))
                })?;
            }
        }
        let before = tasks(&cluster, cases)?;
        for (case, said) in cases.iter().zip(deploy(&cluster, &folder, cases, false)?) {
            ensure!(said.is_empty(), "{} again changes something: {said}", case.name);
        }
        ensure!(tasks(&cluster, cases)? == before, "nothing is replaced without a change");

        let has_vault = cases.iter().any(|case| case.name == "vault");
        if has_vault {
            files_are_as_asked_for(&cluster, "first")?;
        }
        fs::write(folder.join(".env"), variables("second"))?;
        for (case, said) in cases.iter().zip(deploy(&cluster, &folder, cases, true)?) {
            ensure!(said.lines().eq(case.changes.iter().copied()), "{} changed: {said}", case.name);
        }
        if has_vault {
            files_are_as_asked_for(&cluster, "second")?;
        }
        only_what_changed_is_replaced(cases, &before, &tasks(&cluster, cases)?)?;
        all_is_removed(&cluster, cases)?;
    }
    cluster.finish()
}

/// What the files take from the shell.
fn variables(token: &str) -> String {
    format!("API_TOKEN={token}\nMYSQL_ROOT_PASSWORD=secret\n")
}

/// Puts the files into a folder, with what they mention beside them, and makes the cluster ready for them.
fn made_ready(cluster: &TestCluster) -> Result<PathBuf> {
    let folder = cluster.dir().join("compose");
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ctl/compose/tests/fixtures");
    ensure!(Command::new("cp").arg("-r").args([&fixtures, &folder]).status()?.success());
    fs::write(folder.join(".env"), variables("first"))?;
    for name in ["db.env", "prometheus.yml", "grafana_admin.txt"] {
        fs::write(folder.join(name), "A=1\n")?;
    }
    for name in ["postgres14", "redis", "public/system", "common/static", "monitoring/conf"] {
        fs::create_dir_all(folder.join(name))?;
    }
    load_images(cluster, &folder)?;
    cluster.shoal(&["network", "create", "traefik-public"])?;
    cluster.shoal(&["swarm", "update", "--allow", "privileged,devices"])?;
    Ok(folder)
}

/// Loads one image under every name that the files use.
fn load_images(cluster: &TestCluster, folder: &Path) -> Result<()> {
    let mut names = BTreeSet::new();
    for (case, with_over) in ROUNDS.into_iter().flatten().flat_map(|case| [(case, false), (case, true)]) {
        let files = files_of(folder, case, with_over)?;
        let files = files.iter().flat_map(|file| ["-c", file]);
        let whole = cluster.shoal(&["stack", "config"].into_iter().chain(files).collect::<Vec<_>>())?;
        names.extend(whole.lines().filter_map(|line| line.trim().strip_prefix("image: ")).map(str::to_owned));
    }
    let path = cluster.dir().join("stand-in.tar");
    images::stand_in(&path, &names.iter().map(String::as_str).collect::<Vec<_>>())?;
    cluster.load(&path)
}

/// The file itself, and those over it.
fn files_of(folder: &Path, case: &Case, with_over: bool) -> Result<Vec<String>> {
    let path = |end: &str| folder.join(format!("{}{end}.yml", case.name));
    let mut files = vec![path("")];
    for (text, end) in [(case.here, ".here"), (if with_over { case.over } else { "" }, ".over")] {
        if !text.is_empty() {
            fs::write(path(end), text)?;
            files.push(path(end));
        }
    }
    Ok(files.iter().map(|file| file.display().to_string()).collect())
}

/// Deploys files at the same time, and waits for all: what each says.
fn deploy(cluster: &TestCluster, folder: &Path, cases: &[Case], with_over: bool) -> Result<Vec<String>> {
    let mut running = Vec::new();
    for case in cases {
        let files = files_of(folder, case, with_over)?;
        let mut args = vec!["stack", "deploy", "-q", "--prune"];
        args.extend(files.iter().flat_map(|file| ["-c", file]));
        args.push(case.name);
        running.push((case.name, cluster.spawn("m1", &args)?));
    }
    let (mut said, mut failed) = (Vec::new(), Vec::new());
    for (name, mut deployment) in running {
        let what = format!("{name} is deployed");
        if let Err(late) = cluster.wait_until(&what, 3 * SOON, || Ok(deployment.try_wait()?.is_some())) {
            deployment.kill()?;
            let tasks =
                ["stack", "ps", "--no-trunc", "--format", "{{.Name}} {{.CurrentState}} {{.Error}}", name];
            failed.push(format!("{name} is not deployed: {late}\n{}", cluster.shoal(&tasks)?));
            continue;
        }
        let output = deployment.wait_with_output()?;
        if !output.status.success() {
            failed.push(format!("{name} is not deployed: {}", String::from_utf8_lossy(&output.stderr)));
        }
        said.push(String::from_utf8(output.stdout)?);
    }
    ensure!(failed.is_empty(), "{}", failed.join("\n"));
    Ok(said)
}

/// The services of a stack, and how many tasks of each run.
fn runs(cluster: &TestCluster, stack: &str) -> Result<String> {
    let listed = cluster.shoal(&["stack", "services", "--format", "{{.Name}} {{.Replicas}}", stack])?;
    // A limit per node stands behind the numbers.
    let numbers = listed.lines().filter_map(|line| line.split(" (").next());
    let own = numbers.filter_map(|line| line.strip_prefix(stack)?.strip_prefix('_'));
    let mut own: Vec<&str> = own.collect();
    own.sort_unstable();
    Ok(own.join(", "))
}

/// The tasks that are to run, by service.
fn tasks(cluster: &TestCluster, cases: &[Case]) -> Result<Tasks> {
    let mut tasks = Tasks::new();
    for case in cases {
        let filter = ["--filter", "desired-state=running", "--format", "{{.Name}} {{.ID}}"];
        let listed = cluster.shoal(&[&["stack", "ps", "--no-trunc"], &filter[..], &[case.name]].concat())?;
        for line in listed.lines() {
            let (name, id) = line.split_once(' ').context("a name and an id")?;
            let service = name.split('.').next().unwrap_or(name);
            tasks.entry(service.to_owned()).or_default().insert(id.to_owned());
        }
    }
    Ok(tasks)
}

/// Looks whether the services of the table have other tasks, and all others the same, fewer or more.
fn only_what_changed_is_replaced(cases: &[Case], before: &Tasks, after: &Tasks) -> Result<()> {
    for case in cases {
        for service in case.runs.split(", ").filter_map(|runs| runs.split(' ').next()) {
            let name = format!("{}_{service}", case.name);
            let [old, new] = [before, after].map(|tasks| tasks.get(&name).cloned().unwrap_or_default());
            let is_gone = case.changes.contains(&format!("Removing service {name}").as_str());
            let is_right = match case.replaced.contains(&service) {
                true => !new.is_empty() && old.is_disjoint(&new),
                false if is_gone => new.is_empty(),
                // What is done has no tasks that run, before and after.
                false => old.is_empty() == new.is_empty() && (new.is_subset(&old) || old.is_subset(&new)),
            };
            ensure!(is_right, "{name} had {old:?}, and has {new:?}");
        }
    }
    Ok(())
}

/// Removes the stacks, and looks whether anything of them is left.
fn all_is_removed(cluster: &TestCluster, cases: &[Case]) -> Result<()> {
    let names: Vec<&str> = cases.iter().map(|case| case.name).collect();
    cluster.shoal(&[&["stack", "rm"], &names[..]].concat())?;
    for kind in ["stack", "service", "secret", "config"] {
        let left = cluster.shoal(&[kind, "ls", "-q"])?;
        ensure!(left.is_empty(), "{kind}s are left: {left}");
    }
    let networks = cluster.shoal(&["network", "ls", "--format", "{{.Name}}"])?;
    ensure!(!networks.contains('_'), "{networks}");
    Ok(())
}

/// Looks at the secrets and configs of the stack that has them from every place.
fn files_are_as_asked_for(cluster: &TestCluster, token: &str) -> Result<()> {
    let root = PathBuf::from(format!("/proc/{}/root", cluster.container("vault_api")?.pid));
    for (path, content) in [
        ("run/secrets/db_password", "correct horse\n"),
        ("run/secrets/token", token),
        ("etc/api/settings.ini", "[api]\nlevel = info\nprice = 5 $\n"),
        ("motd", "This is task 1.\n"),
    ] {
        let found = fs::read_to_string(root.join(path)).with_context(|| path.to_owned())?;
        ensure!(found == content, "{path} has {found:?} and not {content:?}");
    }
    let token = fs::metadata(root.join("run/secrets/token"))?;
    ensure!((token.uid(), token.gid(), token.mode() & 0o7777) == (101, 101, 0o440), "{token:?}");
    Ok(())
}
