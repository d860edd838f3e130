//! The userspace WireGuard process of the integration tests, started as `PROGRAM wireguard ...`.

fn main() -> std::process::ExitCode {
    worker_wireguard::main(std::env::args_os().skip(2))
}
