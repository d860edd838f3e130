//! `shoal`: one binary for the CLI, the daemon, container shims, edge proxies, userspace WireGuard and the replicator. A link to
//! it named `dockerd` or `docker` replaces Docker's binary of that name.

use std::{env, path::Path, process::ExitCode};

/// With glibc's allocator an idle worker has 7 MiB of its own, with this one 5.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static MEMORY: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// jemalloc's settings, by the name under which it looks for them (jemalloc(3), "Tuning"). As many arenas as a daemon has threads that
/// work: what is freed in one is given back only when that is used again, which is never for those of threads that come and go.
/// No huge pages, where the kernel would use them unasked: each makes an idle daemon 2 MiB larger.
#[cfg(feature = "jemalloc")]
#[allow(
    unsafe_code,
    reason = "nothing else has this name, and it is a pointer to a C string, as jemalloc has it"
)]
#[unsafe(export_name = "_rjem_malloc_conf")]
static SETTINGS: &u8 = &b"narenas:2,dirty_decay_ms:2000,thp:never\0"[0];

fn main() -> ExitCode {
    let mut args = env::args_os();
    let called = args.next().unwrap_or_default();
    // A shim and the WireGuard process must start with one thread, so they are dispatched first.
    #[cfg(feature = "node")]
    match args.next() {
        Some(command) if command == "shim" => return worker_runtime::shim::main_with_edge(args, edge::main),
        Some(command) if command == worker_wireguard::COMMAND => return worker_wireguard::main(args),
        Some(command) if command == replicator::COMMAND => {
            return replicator::main(args, daemon::replicated_volumes);
        }
        Some(command) if command == builder::fetch::HELPER_COMMAND => return builder::fetch::helper_main(),
        Some(command) if command == builder::fetch::jail::COMMAND => return ctl::jailed::run(),
        _ => {}
    }
    match Path::new(&called).file_name() {
        Some(name) if name == "dockerd" => ctl::run_dockerd(),
        Some(name) if name == "docker" => ctl::run_docker(),
        _ => ctl::run(),
    }
}
