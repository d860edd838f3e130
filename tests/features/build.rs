//! Exists so that cargo resolves the build dependencies.

fn main() {}
