//! Why a container could not be started, in words.

use super::{failure::StartFailure, hooks};
use crate::rootfs::Rootfs;
use libcontainer::{
    process::init::error::InitProcessError,
    workload::{ExecutorError, ExecutorValidationError},
};
use nix::errno::Errno;
use oci_spec::runtime::Spec;
use proto::error_chain::compact_chain;
use std::{
    fs::File,
    io::{self, Read, Write},
    path::Path,
    sync::{Mutex, PoisonError},
};

/// What libcontainer has said of errors in this process.
static SAID: Mutex<Vec<u8>> = Mutex::new(Vec::new());

/// The limit of [`SAID`] in bytes. The edge proxy does not exec, so its libraries keep logging there.
const SAID_BYTES_MAX: usize = 64 << 10;

/// Appends to [`SAID`] until it is full.
struct Said;

impl Write for Said {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        let mut said = SAID.lock().unwrap_or_else(PoisonError::into_inner);
        if said.len() < SAID_BYTES_MAX {
            said.extend_from_slice(text);
        }
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Listens to what libcontainer says of errors: it tells their causes only there.
pub(super) fn hear_libcontainer() {
    let listener = tracing_subscriber::fmt().with_max_level(tracing::Level::ERROR).with_ansi(false);
    listener.without_time().with_target(false).with_writer(|| Said).init();
}

/// Returns the encoded [`StartFailure`] for an error of libcontainer.
pub(super) fn creation(error: &InitProcessError, spec: &Spec) -> String {
    if let InitProcessError::WorkloadValidation(ExecutorValidationError::ArgValidationError(reason))
    | InitProcessError::Workload(ExecutorError::Other(reason)) = error
    {
        // Our executor has encoded it already.
        return reason.clone();
    }
    let said = SAID.lock().unwrap_or_else(PoisonError::into_inner);
    let said = String::from_utf8_lossy(&said);
    if let InitProcessError::Hooks(error) = error {
        return hooks::failed_inside(error, spec, &said);
    }
    if said.contains("failed to chdir") {
        let cwd = spec.process().as_ref().map(|process| process.cwd().display().to_string());
        return format!(
            "cannot enter working directory `{}`: it is missing from the mount there, or is not a directory",
            cwd.unwrap_or_default()
        );
    }
    let sysctls = spec.linux().as_ref().and_then(|linux| linux.sysctl().as_ref());
    let names = sysctls.into_iter().flat_map(|sysctls| sysctls.keys());
    if let Some(reason) = unknown_sysctl(&compact_chain(error), names) {
        return reason;
    }
    let mut lines = said.lines().map(|line| line.trim().trim_start_matches("ERROR").trim());
    // The first line says what was done, the first one with `err=` why it failed.
    let what = lines.clone().next().map(str::to_owned);
    let why = lines.find_map(|line| line.split_once("err=")).map(|(_, it)| format!("cause: {}", cause(it)));
    let details: Vec<String> = what.into_iter().chain(why).collect();
    if details.is_empty() {
        compact_chain(error)
    } else {
        format!("{} ({})", compact_chain(error), details.join("; "))
    }
}

/// Names the sysctl whose file in /proc does not exist, if that is libcontainer's error.
fn unknown_sysctl<'a>(error: &str, names: impl IntoIterator<Item = &'a String>) -> Option<String> {
    let name =
        names.into_iter().find(|name| error.contains(&format!("\"sys/{}\"", name.replace('.', "/"))))?;
    error.contains("(os error 2)").then(|| {
        format!("sysctl `{name}` does not exist in the container: check its name, or set it on the host")
    })
}

/// A cause as people know it: libcontainer has the kernel's as `Mount(Syscall(Nix(EINVAL)))`.
fn cause(told: &str) -> &str {
    let is_told = |errno: &Errno| {
        let name = format!("{errno:?}");
        told.split(|letter: char| !letter.is_ascii_alphanumeric()).any(|word| word == name)
    };
    match (1..=Errno::EHWPOISON as i32).map(Errno::from_raw).find(is_told) {
        Some(errno) => errno.desc(),
        None => told,
    }
}

/// What is wrong with the folder that a program was to begin in, below a container's root as the node sees it; `None` if the
/// program was not started for another reason. Runtimes don't say it, or not so that people know which folder is meant.
pub(super) fn working_directory(root: &Path, folder: &Path) -> Option<StartFailure> {
    let found = Rootfs::open(root).ok()?.find_folder(folder);
    let shown = folder.display();
    match found {
        Err(Errno::ENOENT) => Some(StartFailure::missing(format!(
            "working directory `{shown}`: no such file or directory in the container"
        ))),
        Err(Errno::ENOTDIR) => {
            Some(format!("working directory `{shown}` is not a directory in the container").into())
        }
        _ => None,
    }
}

/// Why a program that is there and executable could not be run. Called in the container.
pub(super) fn exec(program: &Path, errno: Errno) -> StartFailure {
    let shown = program.display();
    let head = head(program);
    let is_missing = matches!((errno, &head), (Errno::ENOENT, Head::Script(_)));
    let reason = match (errno, &head) {
        (Errno::ENOEXEC, Head::Elf(machine)) if *machine != NATIVE => {
            format!(
                "exec format error: {shown} is built for {}, but this node is {}",
                name(*machine),
                name(NATIVE)
            )
        }
        (Errno::ENOEXEC, Head::Elf(_)) => format!("exec format error: {shown} is corrupt"),
        (Errno::ENOEXEC, _) => {
            format!("exec format error: {shown} is neither a binary nor a script that starts with #!")
        }
        (Errno::ENOENT, Head::Script(interpreter)) if interpreter.ends_with('\r') => {
            format!(
                "script {shown} has Windows line endings (CRLF): convert it, or the Dockerfile that contains it, to LF"
            )
        }
        (Errno::ENOENT, Head::Script(interpreter)) => {
            format!("the image has no {interpreter}, the interpreter in the #! line of script {shown}")
        }
        (Errno::ENOENT, Head::Elf(_)) => {
            format!(
                "{shown} needs a dynamic loader that the image does not have; was it built for another libc?"
            )
        }
        (Errno::EACCES, _) => format!("permission denied: cannot execute {shown}"),
        (Errno::E2BIG, _) => format!("the combined arguments and environment of {shown} are too long"),
        _ => format!("cannot execute {shown}: {}", errno.desc()),
    };
    StartFailure { reason, is_missing }
}

/// What a program's file begins with.
enum Head {
    Elf(u16),
    Script(String),
    Other,
}

fn head(program: &Path) -> Head {
    let mut bytes = Vec::new();
    let read = File::open(program).and_then(|file| file.take(256).read_to_end(&mut bytes));
    if read.is_err() {
        return Head::Other;
    }
    parse_head(&bytes)
}

fn parse_head(bytes: &[u8]) -> Head {
    match bytes {
        [b'#', b'!', rest @ ..] => {
            let line = String::from_utf8_lossy(rest.split(|&byte| byte == b'\n').next().unwrap_or_default());
            // The kernel takes a carriage return as part of the name.
            let interpreter = line.split([' ', '\t']).find(|word| !word.is_empty());
            Head::Script(interpreter.unwrap_or("interpreter").to_owned())
        }
        // e_machine lies at 18, in the file's own byte order, which byte 5 tells.
        [0x7f, b'E', b'L', b'F', _, order, ..] if bytes.len() >= 20 => {
            let machine = [bytes[18], bytes[19]];
            Head::Elf(if *order == 2 { u16::from_be_bytes(machine) } else { u16::from_le_bytes(machine) })
        }
        _ => Head::Other,
    }
}

const X86_64: u16 = 62;
const AARCH64: u16 = 183;
const NATIVE: u16 = if cfg!(target_arch = "aarch64") { AARCH64 } else { X86_64 };

/// Names a machine as images do.
fn name(machine: u16) -> String {
    match machine {
        3 => "386".into(),
        8 => "mips".into(),
        21 => "ppc64le".into(),
        22 => "s390x".into(),
        40 => "arm".into(),
        X86_64 => "amd64".into(),
        AARCH64 => "arm64".into(),
        243 => "riscv64".into(),
        258 => "loong64".into(),
        other => format!("machine {other}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_program_for_another_machine_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("app");
        let mut elf = vec![0x7f, b'E', b'L', b'F', 2, 1, 1];
        elf.resize(64, 0);
        elf[18] = 243;
        fs::write(&program, elf).unwrap();
        let said = exec(&program, Errno::ENOEXEC).reason;
        assert!(said.contains("exec format error") && said.contains("is built for riscv64"), "{said}");
    }

    #[test]
    fn an_unknown_sysctl_is_named() {
        let names = ["net.no".to_owned(), "net.nope".to_owned()];
        let error =
            |cause: &str| format!("open subpath in procfs failed: openat2(\"sys/net/nope\"): {cause}");
        let reason = unknown_sysctl(&error("No such file or directory (os error 2)"), &names).unwrap();
        assert!(reason.starts_with("sysctl `net.nope` does not exist"), "{reason}");
        assert_eq!(unknown_sysctl(&error("Permission denied (os error 13)"), &names), None);
    }

    #[test]
    fn a_missing_interpreter_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let script = folder.path().join("run.sh");
        fs::write(&script, "#!/usr/bin/python3 -u\n").unwrap();
        let failure = exec(&script, Errno::ENOENT);
        assert!(failure.is_missing && failure.reason.starts_with("the image has no /usr/bin/python3"));
        fs::write(&script, "#!/bin/sh\r\necho\r\n").unwrap();
        assert!(exec(&script, Errno::ENOENT).reason.contains("line endings (CRLF)"));
        fs::write(&script, "echo\n").unwrap();
        assert!(exec(&script, Errno::ENOEXEC).reason.contains("neither a binary nor a script"));
    }

    #[test]
    fn a_folder_to_begin_in_that_is_missing_is_named() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("file"), "").unwrap();
        let said = |folder: &str| working_directory(root.path(), Path::new(folder));
        let (missing, file) = (said("/srv/app").unwrap(), said("/file").unwrap());
        assert!(
            missing.reason.contains("`/srv/app`") && file.reason.contains("`/file`"),
            "{missing:?}, {file:?}"
        );
        assert_eq!((missing.is_missing, file.is_missing, said("/")), (true, false, None));
    }

    #[test]
    fn the_kernels_reasons_are_words() {
        assert_eq!(cause("Mount(Syscall(Nix(EINVAL)))"), "Invalid argument");
        assert_eq!(cause("MissingSpec(\"root\")"), "MissingSpec(\"root\")");
    }

    #[test]
    fn causes_are_said_once() {
        let inner = io::Error::other("inner");
        let outer = crate::cgroup::CgroupError::Mounts(inner);
        assert_eq!(
            compact_chain(&outer),
            "cannot read the mount table to find the cgroup hierarchies: inner"
        );
    }
}
