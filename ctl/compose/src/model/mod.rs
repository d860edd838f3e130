//! What a project says, as checked types. Texts that have a grammar of their own, such as durations and constraints,
//! stay texts with their places: whoever uses them reads them.

mod autoscale;
mod backup;
mod build;
mod check;
mod confinement;
mod deploy;
mod device_requests;
mod disks;
mod follows;
mod healthcheck;
mod hooks;
mod kernel_options;
mod links;
mod mounts;
mod network;
mod pre_start;
mod project;
mod references;
mod routes;
mod schedule;
mod service;
mod volumes_from;

pub use autoscale::{Autoscale, ScheduledBounds};
pub use backup::Backup;
pub use build::{Build, PullPolicy};
pub use confinement::Confinement;
pub use deploy::{Deploy, Placement, Resources, RestartPolicy, Rollout, UpdateConfig};
pub use device_requests::DeviceRequest;
pub use disks::{DiskRate, Disks};
pub use follows::Follows;
pub use healthcheck::Healthcheck;
pub use hooks::Hook;
pub use kernel_options::KernelOption;
pub use links::Link;
pub use mounts::{Mount, MountKind, MountOption};
pub use network::{Attachment, Ipam, Network, Pool};
pub use pre_start::{PreStart, StepOf};
pub use project::{FileObject, Project, Volume};
pub use references::{Condition, Dependency, FileReference, Port};
pub use routes::Route;
pub use schedule::Schedule;
pub use service::{Logging, NetworkMode, Service, Ulimit};
pub use volumes_from::VolumesFrom;
