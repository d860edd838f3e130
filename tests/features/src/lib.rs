//! Unifies the features of third-party crates, so that `cargo test -p CRATE` reuses the artifacts of `--workspace`.
//!
//! Cargo enables only the features that the selected packages ask for, and each other set of features rebuilds a crate with all
//! its dependents. Every member has this crate as a dev-dependency, which does not affect the binaries that users build.
