//! Has the linker put together the functions that a daemon runs all the time.
//!
//! They are a fortieth of the program and would lie all over it, and the kernel maps 64 KiB around each: that was half of an idle
//! worker's memory. `deploy/hot-code` writes their names into `hot-code.ld`.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=hot-code.ld");
    let setting = |name| env::var(name).unwrap_or_default();
    // There rustc links with lld. Not every linker that somebody may choose knows such scripts.
    let is_usual = setting("TARGET") == "x86_64-unknown-linux-gnu"
        && setting("RUSTC_LINKER").is_empty()
        && !["linker", "fuse-ld"].iter().any(|word| setting("CARGO_ENCODED_RUSTFLAGS").contains(word));
    if is_usual && setting("PROFILE") == "release" {
        println!("cargo::rustc-link-arg-bins=-T{}/hot-code.ld", setting("CARGO_MANIFEST_DIR"));
    }
}
