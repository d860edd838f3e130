//! One restic process: its jail, its output, and the detection of stalls.

use super::{
    Restic, ResticError,
    diagnostics::{Diagnostics, LiveSource},
};
use futures::StreamExt;
use proto::{
    http_proxy::ProxyConfig,
    wire::{VolumeStepEvent, VolumeStepProgress, volume_step_event::Kind},
};
use serde_json::Value;
use std::{fs, io, path::Path, process::Stdio, time::Duration};
use tokio::{
    io::AsyncReadExt,
    process::Command,
    time::{Instant, sleep_until},
};
use tokio_util::codec::{AnyDelimiterCodec, FramedRead};
use worker_core::oci_spec::jail_seccomp;
use worker_runtime::jail::{Bind, CapabilitySet, Jail, Jailed};

/// The hostname in restic's locks, which distinguishes them from those of a user's commands.
pub(super) const LOCK_HOST: &str = "shoal-daemon";
/// restic's exit code for a snapshot that lacks some files.
const EXIT_INCOMPLETE: i32 = 3;
const BINARY: &str = "/restic";
const CA_FILE: &str = "/ca.pem";
/// The node's libraries, resolver configuration and root certificates.
const SYSTEM_PATHS: [&str; 14] = [
    "/usr",
    "/bin",
    "/lib",
    "/lib64",
    "/etc/ld.so.cache",
    "/etc/hosts",
    "/etc/resolv.conf",
    "/etc/ssl/certs",
    "/etc/ssl/cert.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ca-certificates",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/var/lib/ca-certificates",
];
const CHUNK_BYTES: usize = 64 << 10;
/// The limit of the collected standard output, and of a line of standard error.
const MAX_OUTPUT_BYTES: usize = 16 << 20;
/// restic is killed if it uses less than [`MIN_IO_BYTES`] and [`MIN_CPU_TICKS`] in this time. 0.14 has no request timeout.
const STALL_INTERVAL: Duration = Duration::from_secs(60);
const MIN_IO_BYTES: u64 = 32 << 10;
const MIN_CPU_TICKS: u64 = 50;

/// A command line and what it may access.
pub(super) struct Invocation {
    pub args: Vec<String>,
    pub data: Option<Bind>,
    pub live: Option<LiveSource>,
    pub stdout: Stdout,
}

/// The use of standard output.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stdout {
    Collect,
    /// JSON lines with progress and a summary.
    Progress,
    /// Sent as `data` events.
    Forward,
}

/// The output of a command that succeeded.
#[derive(Default)]
pub(super) struct Output {
    pub stdout: Vec<u8>,
    pub summary: Value,
    pub diagnostics: Diagnostics,
}

impl Invocation {
    pub fn new(args: &[&str]) -> Self {
        Self {
            args: args.iter().map(|arg| (*arg).to_owned()).collect(),
            data: None,
            live: None,
            stdout: Stdout::Collect,
        }
    }
}

impl Restic {
    /// Runs restic once.
    pub(super) async fn execute(&self, invocation: &Invocation) -> Result<Output, ResticError> {
        let mut process = Box::pin(self.spawn(invocation)).await.map_err(ResticError::Run)?;
        let output = Box::pin(self.supervise(&mut process, invocation)).await;
        if output.is_err() {
            // This waits for the exit, so that the caller can remove the files.
            let _ = process.child.kill().await;
        }
        output
    }

    async fn spawn(&self, invocation: &Invocation) -> io::Result<Jailed> {
        let mut command = Command::new(BINARY);
        command.args(&invocation.args).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // The cache lasts for one command. Without it, each directory of a snapshot is a request.
        command.env_clear().env("RESTIC_CACHE_DIR", "/tmp").env("GODEBUG", "netdns=go");
        command.envs(ProxyConfig::of_process().go_variables());
        command
            .env("RESTIC_REPOSITORY", &self.repository.url)
            .env("RESTIC_PASSWORD", &self.repository.password);
        if let Some(from) = &self.from {
            command.env("RESTIC_FROM_REPOSITORY", &from.url).env("RESTIC_FROM_PASSWORD", &from.password);
        }
        if invocation.stdout == Stdout::Progress {
            command.env("RESTIC_PROGRESS_FPS", "1");
        }
        let mut files = Vec::new();
        if let Some(bucket) = self.repository.bucket.as_ref().or_else(|| self.from.as_ref()?.bucket.as_ref())
        {
            command
                .env("AWS_ACCESS_KEY_ID", &bucket.access_key)
                .env("AWS_SECRET_ACCESS_KEY", &bucket.secret_key);
            command.env("AWS_DEFAULT_REGION", &bucket.region);
            if !bucket.ca_pem.is_empty() {
                command.args(["--cacert", CA_FILE]);
                files.push((CA_FILE, bucket.ca_pem.clone()));
            }
        }
        let mut binds = vec![Bind { source: self.binary.path.clone(), target: BINARY, is_writable: false }];
        for target in SYSTEM_PATHS {
            if Path::new(target).exists() {
                binds.push(Bind { source: target.into(), target, is_writable: false });
            }
        }
        binds.extend(invocation.data.clone());
        let capabilities = capabilities(invocation.data.as_ref());
        Jail { hostname: LOCK_HOST, binds, files, capabilities, seccomp: jail_seccomp() }.spawn(command).await
    }

    async fn supervise(&self, process: &mut Jailed, invocation: &Invocation) -> Result<Output, ResticError> {
        let child = &mut process.child;
        let pid = child.id().expect("the child has not been awaited");
        // It inherits the daemon's protection, but must be killed before any application.
        let _ = fs::write(format!("/proc/{pid}/oom_score_adj"), "1000");
        let mut stdout = child.stdout.take().expect("stdout is piped");
        let codec = AnyDelimiterCodec::new_with_max_length(vec![b'\n'], Vec::new(), MAX_OUTPUT_BYTES);
        let mut stderr = FramedRead::new(child.stderr.take().expect("stderr is piped"), codec);
        let (mut output, mut chunk) = (Output::default(), vec![0; CHUNK_BYTES]);
        output.diagnostics.live.clone_from(&invocation.live);
        let (usage, started) = (invocation.stdout, Instant::now());
        let (mut next_check, mut previous) = (started + STALL_INTERVAL, Activity::default());
        let (mut has_stdout, mut has_stderr) = (true, true);
        while has_stdout || has_stderr {
            // All three are cancel-safe.
            tokio::select! {
                count = stdout.read(&mut chunk), if has_stdout => match count.map_err(ResticError::Run)? {
                    0 => has_stdout = false,
                    count if usage == Stdout::Forward => {
                        self.forward(&chunk[..count]).await?;
                        next_check = Instant::now() + STALL_INTERVAL;
                    }
                    count => self.collect(&chunk[..count], usage, &mut output)?,
                },
                line = stderr.next(), if has_stderr => match line {
                    Some(line) => {
                        let line = line.map_err(|error| ResticError::Run(io::Error::other(error)))?;
                        output.diagnostics.record(&String::from_utf8_lossy(&line), started.elapsed())?;
                    }
                    None => has_stderr = false,
                },
                () = sleep_until(next_check) => {
                    if let Some(activity) = Activity::of(pid) {
                        if activity.is_idle_since(&previous) {
                            return Err(ResticError::Stalled(STALL_INTERVAL));
                        }
                        previous = activity;
                    }
                    next_check = Instant::now() + STALL_INTERVAL;
                }
            }
        }
        let exit = child.wait().await.map_err(ResticError::Run)?;
        if exit.success() || (exit.code() == Some(EXIT_INCOMPLETE) && output.diagnostics.has_vanished_files) {
            Ok(output)
        } else {
            Err(output.diagnostics.exit_error(exit))
        }
    }

    async fn forward(&self, data: &[u8]) -> Result<(), ResticError> {
        let closed = || ResticError::Run(io::ErrorKind::BrokenPipe.into());
        let event = VolumeStepEvent { kind: Some(Kind::Data(data.to_vec())) };
        self.events.as_ref().ok_or_else(closed)?.send(Ok(event)).await.map_err(|_| closed())
    }

    fn collect(&self, data: &[u8], usage: Stdout, output: &mut Output) -> Result<(), ResticError> {
        output.stdout.extend_from_slice(data);
        if output.stdout.len() > MAX_OUTPUT_BYTES {
            return Err(ResticError::Failed(format!("its output exceeds {} MiB", MAX_OUTPUT_BYTES >> 20)));
        }
        while usage == Stdout::Progress
            && let Some(end) = output.stdout.iter().position(|byte| *byte == b'\n')
        {
            let json: Value = serde_json::from_slice(&output.stdout[..end]).unwrap_or_default();
            output.stdout.drain(..=end);
            if json["message_type"] == "summary" {
                output.summary = json;
            } else if let (Some(events), Some(total_bytes)) = (&self.events, json["total_bytes"].as_u64()) {
                let done_bytes = json["bytes_done"].as_u64().or(json["bytes_restored"].as_u64()).unwrap_or(0);
                let kind = Some(Kind::Progress(VolumeStepProgress { done_bytes, total_bytes }));
                // A slow receiver misses an update.
                let _ = events.try_send(Ok(VolumeStepEvent { kind }));
            }
        }
        Ok(())
    }
}

fn capabilities(data: Option<&Bind>) -> CapabilitySet {
    // `trusted.*` and `security.*` xattrs need `SYS_ADMIN`. The seccomp filter denies the syscalls that it would unlock.
    let read = CapabilitySet::DAC_OVERRIDE | CapabilitySet::FOWNER | CapabilitySet::SYS_ADMIN;
    let write = CapabilitySet::CHOWN | CapabilitySet::FSETID | CapabilitySet::MKNOD | CapabilitySet::SETFCAP;
    match data {
        Some(data) if data.is_writable => read | write,
        Some(_) => read,
        None => CapabilitySet::empty(),
    }
}

/// The resources that a process has used.
#[derive(Default)]
struct Activity {
    io_bytes: u64,
    cpu_ticks: u64,
}

impl Activity {
    fn of(pid: u32) -> Option<Self> {
        let read = |file: &str| fs::read_to_string(format!("/proc/{pid}/{file}")).ok();
        let (io, stat) = (read("io")?, read("stat")?);
        // Not `wchar`, which progress lines increase. An upload counts because it reads a temporary file.
        let counters = io.lines().filter_map(|line| match line.split_once(": ")? {
            ("rchar" | "read_bytes" | "write_bytes", value) => value.parse::<u64>().ok(),
            _ => None,
        });
        // `utime` and `stime` in proc_pid_stat(5).
        let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
        Some(Self {
            io_bytes: counters.sum(),
            cpu_ticks: times.filter_map(|it| it.parse::<u64>().ok()).sum(),
        })
    }

    fn is_idle_since(&self, previous: &Self) -> bool {
        self.io_bytes < previous.io_bytes + MIN_IO_BYTES
            && self.cpu_ticks < previous.cpu_ticks + MIN_CPU_TICKS
    }
}
