//! Checks out a Git repository with the node's `git`. Runs in the helper.

use super::{
    HOME,
    request::{GitRequest, is_hex},
};
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::{self, Command},
    thread,
    time::{Duration, Instant},
};

/// The length of an object ID in a SHA-256 repository.
const SHA256_DIGITS: usize = 64;
/// The interval at which the checkout's size is measured.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The longest time in which the checkout's size may stay the same.
const STALL_TIMEOUT: Duration = Duration::from_secs(600);
/// The lines that follow every error of `ssh`, and would crowd out its cause.
const BOILERPLATE: [&str; 2] =
    ["Please make sure you have the correct access rights", "and the repository exists."];
/// Removes the times and inode numbers from a Git directory, so that the same commit gives the same files.
const NORMALIZE: &str =
    r#"d=$(git rev-parse --git-dir) && rm -rf "$d/index" "$d/logs" "$d/FETCH_HEAD" && git read-tree HEAD"#;

/// Fills the empty directory `destination`, and returns the commit and the first line of its message. `complete` gets the
/// working tree, to add the submodules.
pub(super) fn check_out(
    request: &GitRequest,
    destination: &Path,
    max_bytes: u64,
    complete: impl FnOnce(&Path) -> Result<(), String>,
) -> Result<(String, String), String> {
    let unwritable = |error: io::Error| format!("cannot store the checkout: {error}");
    // No file of the repository can have this name.
    let random = getrandom::u64().map_err(|error| error.to_string())?;
    let checkout = destination.join(format!(".checkout-{random:016x}"));
    fs::create_dir(&checkout).and_then(|()| configure(request)).map_err(unwritable)?;
    let watched = destination.to_owned();
    thread::spawn(move || enforce_limits(watched, max_bytes));
    let git = |args: &[&str]| run(&checkout, "git", args);
    let init = |options: &[&str]| {
        git(&[&["init", "--quiet", "--template="][..], options].concat())?;
        git(&["remote", "add", "--", "origin", &request.remote])
    };
    init(&["--object-format=sha1"])?;
    let revision = match fetch(&checkout, &request.reference) {
        // Git fetches only between repositories with the same object format.
        Err(_) if git(&["ls-remote", "origin"]).is_ok_and(|refs| refs.find('\t') == Some(SHA256_DIGITS)) => {
            fs::remove_dir_all(checkout.join(".git")).map_err(unwritable)?;
            init(&["--object-format=sha256"])?;
            fetch(&checkout, &request.reference)?
        }
        fetched => fetched?,
    };
    let object = git(&["rev-parse", "--verify", revision])?;
    let commit = git(&["rev-parse", "--verify", &format!("{revision}^{{commit}}")])?;
    if let Some(expected) = &request.checksum
        && !commit.starts_with(expected.as_str())
        && !object.starts_with(expected.as_str())
    {
        return Err(format!("checksum mismatch: expected {expected}, but the commit is {commit}"));
    }
    git(&["checkout", "--quiet", "--detach", &commit])?;
    complete(&checkout)?;
    eprintln!("{commit}");
    let subject = git(&["log", "-1", "--format=%s", &commit])?;
    if request.keeps_git_dir && request.subdirectory.is_empty() {
        let fetched = fs::read_to_string(checkout.join(".git/FETCH_HEAD")).unwrap_or_default();
        if revision == "FETCH_HEAD" && fetched.contains("\ttag '") {
            let tag = request.reference.trim_start_matches("refs/tags/");
            git(&["update-ref", &format!("refs/tags/{tag}"), &object])?;
        }
        git(&["submodule", "--quiet", "foreach", "--recursive", NORMALIZE])?;
        run(&checkout, "sh", &["-c", NORMALIZE])?;
    } else {
        remove_git_dirs(&checkout).map_err(unwritable)?;
    }
    let source = checkout.join(&request.subdirectory);
    if !source.is_dir() || !source.canonicalize().is_ok_and(|real| real == source) {
        return Err(format!("{:?} is not a directory in commit {commit}", request.subdirectory));
    }
    move_entries(&source, destination).and_then(|()| fs::remove_dir_all(&checkout)).map_err(unwritable)?;
    Ok((commit, subject))
}

/// Writes the user's Git configuration, which is in memory.
pub(super) fn configure(request: &GitRequest) -> io::Result<()> {
    let mut config = String::from("[gc]\nauto = 0\n[maintenance]\nauto = false\n[protocol]\nallow = never\n");
    for protocol in ["http", "https", "git"] {
        config.push_str(&format!("[protocol \"{protocol}\"]\nallow = always\n"));
    }
    if let Some(line) = &request.credentials {
        fs::write(Path::new(HOME).join(".git-credentials"), format!("{line}\n"))?;
        // The plain helper erases them once the server rejects them for one submodule.
        config
            .push_str("[credential]\nhelper = \"!f() { test $1 != get || git credential-store get; }; f\"\n");
    }
    fs::write(Path::new(HOME).join(".gitconfig"), config)
}

/// Fetches a reference, without its history if the server can, and returns the revision that names it.
fn fetch<'a>(checkout: &Path, reference: &'a str) -> Result<&'a str, String> {
    let git = |args: &[&str]| run(checkout, "git", &[&["fetch", "--quiet"][..], args].concat());
    match git(&["--depth=1", "--no-tags", "--", "origin", reference]) {
        Ok(_) => Ok("FETCH_HEAD"),
        Err(_) if reference.len() >= 7 && is_hex(reference) => git(&["--tags", "origin"]).map(|_| reference),
        Err(error) if error.contains("shallow") => {
            git(&["--no-tags", "--", "origin", reference]).map(|_| "FETCH_HEAD")
        }
        Err(error) => Err(error),
    }
}

/// Like [`output`], as trimmed text.
pub(super) fn run(directory: &Path, program: &str, args: &[&str]) -> Result<String, String> {
    Ok(String::from_utf8_lossy(&output(directory, program, args)?).trim().to_owned())
}

/// Returns a program's standard output, or its last error lines.
pub(super) fn output(directory: &Path, program: &str, args: &[&str]) -> Result<Vec<u8>, String> {
    let mut command = Command::new(program);
    command.args(args).current_dir(directory);
    command.envs([("GIT_TERMINAL_PROMPT", "0"), ("LC_ALL", "C")]);
    let output = command.output().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            format!("{program} is not installed on the node that fetches: install it there")
        }
        _ => format!("cannot run {program}: {error}"),
    })?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let stderr = String::from_utf8_lossy(&output.stderr).replace(|c: char| c.is_control() && c != '\n', " ");
    let is_informative = |line: &&str| !line.is_empty() && !BOILERPLATE.contains(line);
    let lines: Vec<&str> = stderr.lines().map(str::trim).filter(is_informative).collect();
    Err(format!("{program} failed: {}", lines[lines.len().saturating_sub(5)..].join("; ")))
}

/// Exits the helper, and so its container, when the checkout is too large or stalls.
fn enforce_limits(directory: PathBuf, max_bytes: u64) {
    let (mut size, mut changed_at) = (0, Instant::now());
    let reason = loop {
        thread::sleep(POLL_INTERVAL);
        // Measuring can fail while git renames directories.
        match worker_files::disk_usage(&directory).unwrap_or(size) {
            now if now > max_bytes => {
                break format!("the repository exceeds the limit of {} GiB", max_bytes >> 30);
            }
            now if now != size => (size, changed_at) = (now, Instant::now()),
            _ if changed_at.elapsed() > STALL_TIMEOUT => {
                break format!("the server sent nothing for {} s", STALL_TIMEOUT.as_secs());
            }
            _ => {}
        }
    };
    println!("{reason}");
    process::exit(1);
}

/// Removes `.git` of the repository and of its submodules. Git tracks no file of that name.
fn remove_git_dirs(checkout: &Path) -> io::Result<()> {
    fs::remove_dir_all(checkout.join(".git"))?;
    worker_files::visit_tree(checkout, |path, metadata| {
        if metadata.is_file() && path.ends_with(".git") { fs::remove_file(path) } else { Ok(()) }
    })
}

fn move_entries(source: &Path, destination: &Path) -> io::Result<()> {
    for entry in fs::read_dir(source)?.collect::<io::Result<Vec<_>>>()? {
        fs::rename(entry.path(), destination.join(entry.file_name()))?;
    }
    Ok(())
}
