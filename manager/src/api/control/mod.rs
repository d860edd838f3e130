//! Control API: the RPCs that users and their tools send to the cluster, one file per resource.

mod addresses;
mod apply_stack;
mod clusters;
mod connections;
mod container_writers;
mod events;
mod explain;
mod image_access;
mod kept_volumes;
mod logs;
mod moves;
mod network_checks;
mod networks;
mod new_volumes;
mod nodes;
mod one_off;
mod passwords;
mod payload_uses;
mod payloads;
mod reboots;
mod registry_logins;
mod releases;
mod route_secrets;
mod service;
mod services;
mod stack_payloads;
mod stacks;
mod tasks;
mod validation;
mod volume_records;
mod watch;

pub(super) use passwords::shown;
pub use service::{ControlDeps, ControlService};
