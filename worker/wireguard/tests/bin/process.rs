//! The `wireguard` command of the `shoal` binary, for tests.

fn main() -> std::process::ExitCode {
    worker_wireguard::main(std::env::args_os().skip(2))
}
