//! Real containers on the real kernel. Needs root and the program `busybox`, statically linked.
#![allow(clippy::unwrap_used, reason = "in tests a panic is the failure")]

mod attach;
mod cgroup_versions;
mod confinement;
mod default_devices;
mod defaults;
mod edge;
mod escapes;
mod exec;
mod generated_files;
mod hooks;
mod jail;
mod left_files;
mod life;
mod links;
mod other_runtime;
mod output;
mod own_users;
mod pause;
mod recovery;
mod restart;
mod shared_namespaces;
mod start_errors;
mod stdio;
mod support;
mod system_calls;
mod workdir;
