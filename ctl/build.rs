//! Links release builds with packed relocations where the C library supports them.

use std::{env, process::Command};

/// The first C library whose loader reads packed relocations (`DT_RELR`).
const PACKED_SINCE: (u32, u32) = (2, 36);

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let setting = |name| env::var(name).unwrap_or_default();
    // On this target rustc links with lld by default. Another linker may not support the option.
    let default_linker = setting("TARGET") == "x86_64-unknown-linux-gnu"
        && setting("RUSTC_LINKER").is_empty()
        && !["linker", "fuse-ld"].iter().any(|word| setting("CARGO_ENCODED_RUSTFLAGS").contains(word));
    let native_release = setting("PROFILE") == "release" && setting("HOST") == setting("TARGET");
    if default_linker && native_release && glibc().is_some_and(|version| version >= PACKED_SINCE) {
        // Every process start reads all relocations: 3 MB as a list, 40 KB as bitmaps.
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}

/// The version of this machine's GNU C library.
fn glibc() -> Option<(u32, u32)> {
    let told =
        String::from_utf8(Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?.stdout).ok()?;
    let mut numbers = told.trim().strip_prefix("glibc ")?.split('.').map(|number| number.parse().ok());
    Some((numbers.next()??, numbers.next()??))
}
