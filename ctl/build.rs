//! Has the linker put together the functions that a daemon runs all the time.
//!
//! A worker's are 3 of the program's 45 MB and would lie all over it, and the kernel maps 64 KiB around each: that was half of an idle
//! worker's memory. `deploy/hot-code` writes their names into `hot-code.ld`.

use std::{env, process::Command};

/// The first C library whose loader reads packed relocations (`DT_RELR`).
const PACKED_SINCE: (u32, u32) = (2, 36);

fn main() {
    println!("cargo::rerun-if-changed=hot-code.ld");
    let setting = |name| env::var(name).unwrap_or_default();
    // There rustc links with lld. Not every linker that somebody may choose knows such scripts.
    let is_usual = setting("TARGET") == "x86_64-unknown-linux-gnu"
        && setting("RUSTC_LINKER").is_empty()
        && !["linker", "fuse-ld"].iter().any(|word| setting("CARGO_ENCODED_RUSTFLAGS").contains(word));
    if is_usual && setting("PROFILE") == "release" {
        println!("cargo::rustc-link-arg-bins=-T{}/hot-code.ld", setting("CARGO_MANIFEST_DIR"));
        // Each start of the program reads all relocations: 3 MB as a list, 40 KB as bitmaps.
        if setting("HOST") == setting("TARGET") && glibc().is_some_and(|version| version >= PACKED_SINCE) {
            println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
        }
    }
}

/// The version of this machine's GNU C library.
fn glibc() -> Option<(u32, u32)> {
    let told =
        String::from_utf8(Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?.stdout).ok()?;
    let mut numbers = told.trim().strip_prefix("glibc ")?.split('.').map(|number| number.parse().ok());
    Some((numbers.next()??, numbers.next()??))
}
