//! What people and programs see: pure functions from wire messages to text.

pub mod audit;
pub mod backups;
pub mod build_cache;
pub mod build_progress;
pub mod cluster_images;
pub mod cluster_settings;
pub mod containers;
pub mod contexts;
pub mod disk_usage;
pub mod disk_usage_details;
pub mod drains;
pub mod events;
pub mod fits;
pub mod history;
pub mod image;
pub mod image_history;
pub mod info;
pub mod jobs;
pub mod join_tokens;
pub mod json;
pub mod listing;
pub mod logs;
pub mod moves;
pub mod network_check;
pub mod networks;
pub mod nodes;
pub mod payloads;
pub mod plugins;
pub mod ports;
pub mod pretty;
pub mod progress;
pub mod pull;
pub mod quote;
pub mod registries;
pub mod root_rotation;
pub mod screen;
pub mod services;
pub mod sizes;
pub mod stack_changes;
pub mod stack_progress;
pub mod stacks;
pub mod stats;
pub mod status;
pub mod table;
pub mod tasks;
pub mod template;
pub mod times;
pub mod users;
pub mod volumes;

#[cfg(test)]
pub(crate) mod fixtures;
#[cfg(test)]
mod inspect;
