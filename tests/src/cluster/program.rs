//! The program under test.

use anyhow::{Context, Result};
use std::{env, path::PathBuf};

/// The `shoal` to test: the one that `SHOAL_BIN` names, else the one built beside the tests.
pub fn program() -> Result<PathBuf> {
    if let Some(named) = env::var_os("SHOAL_BIN") {
        return Ok(named.into());
    }
    let own = env::current_exe()?;
    // Cargo decides how deep below the profile's directory a test binary is.
    let built = own.ancestors().map(|dir| dir.join("shoal")).find(|path| path.is_file());
    built.context("shoal is not built: run `cargo build --workspace` first, with `--release` for benchmarks")
}

/// The `shoal` of the released version, which `SHOAL_BIN_BEFORE` names; `None` if there is none to test with.
pub fn program_before() -> Option<PathBuf> {
    let named = env::var_os("SHOAL_BIN_BEFORE").filter(|name| !name.is_empty());
    if named.is_none() {
        test_skip::missing_tool("the released binary in SHOAL_BIN_BEFORE");
    }
    named.map(PathBuf::from)
}
