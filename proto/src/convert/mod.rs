//! Conversions between wire messages and checked model types, a file per subject.
//!
//! - Model to wire never fails: `wire::Task::from(&task)`. What only the answering manager knows
//!   (task counts, who leads) is left zero for the caller to fill in, and a cluster's key and join
//!   tokens have no place in the message.
//! - What people send (`ServiceSpec`, `NodeSpec`, `ClusterSpec`) is read with every problem reported
//!   at once, each under the option a person knows: the error is [`Problems`].
//! - What machines send (`Task`, `TaskStatus`, `Node`, ...) is either right or a fault of the sender:
//!   the error is [`WireError`], which names the field.
//!
//! [`Problems`]: crate::model::Problems

mod address_pools;
mod attached_container;
mod autoscale;
mod bounds;
mod capability;
mod carried_out;
mod cluster;
mod cluster_volume;
mod confinement;
mod connection;
mod container;
pub mod cron_labels;
#[cfg(test)]
mod damage_tests;
mod data_path;
mod deed;
mod disk;
mod dns_config;
mod dns_zone;
mod edge_config;
mod edge_spec;
mod error;
mod external_ca;
mod follows;
mod generic_resource;
mod grant;
mod hook;
mod image_reference;
mod image_watch;
mod io_limits;
mod job;
mod kernel;
pub mod kernel_options;
mod log;
mod min_available;
mod mount;
mod mount_options;
mod network;
mod network_address;
mod network_kind;
mod network_table;
mod node;
mod payload;
mod person;
mod placement_rules;
mod port;
mod priority;
mod probe;
mod rebalance;
mod reboots;
mod registry_login;
mod resources;
mod restart;
mod rollout;
mod route;
mod scaling_pace;
mod schedule;
mod scope;
mod self_description;
mod service;
mod stack;
mod stack_payloads;
pub mod standalone;
mod subnet;
mod task;
mod task_spec;
mod time;
mod url;
mod volume_backup;

pub(crate) use bounds::shown;
pub use bounds::{ARGUMENT_BYTES_MAX, SPAN_MAX, TEXTS_BYTES_MAX};
pub use cluster::{CERT_EXPIRY_MIN, HEARTBEAT_PERIOD_MIN};
pub use confinement::cgroup_parent;
pub use dns_config::dns_config;
pub use dns_zone::{dns_zone, listed_dns_zone};
pub use error::WireError;
pub use image_reference::{ImageReferenceError, check_image_reference, registry_of, split_tag};
pub use log::LOG_SIZE_BYTES_MIN;
pub use network_address::address_in_words;
pub use node::{availability_or_active, role};
pub use payload::{payload_kind, roll};
pub use rollout::revision;
pub use route::{ROUTE_BYTES_MAX, check_request_options};
pub use self_description::{DescriptionError, check_description};
pub use service::{REPLICAS_MAX, present_service};
pub use stack::STACK_OBJECTS_MAX;
pub use stack_payloads::{REQUEST_BYTES_MAX, check_stack_size, stack_contents};
pub use task::task_in_brief;
