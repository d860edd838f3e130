//! Checked types: once a value of one of these exists, it is well formed.

pub mod access_log;
pub mod address_pools;
pub mod affinity;
pub mod alert;
pub mod alias;
pub mod anonymous_volumes;
pub mod attached_container;
pub mod autoscale;
pub mod backups;
pub mod begun_slots;
pub mod carried_out;
pub mod cluster;
pub mod comparison;
pub mod confinement;
pub mod connection;
pub mod constraint;
pub mod container;
pub mod cron;
pub mod data_path;
pub mod device_choice;
pub mod disk;
pub mod dns_config;
pub mod dns_zone;
pub mod docker_data;
pub mod edge;
pub mod external_ca;
pub mod extra_host;
pub mod field_path;
pub mod follows;
mod forward_auth;
pub mod generation;
pub mod generic_resource;
pub mod git;
pub mod hook;
pub mod host_ip;
pub mod host_path;
pub mod host_pattern;
pub mod id;
pub mod image_watch;
pub mod io_limits;
pub mod job;
pub mod join_token;
pub mod kernel_options;
pub mod known_stores;
pub mod load;
pub mod lock;
pub mod log;
pub mod mac_address;
pub mod min_available;
pub mod mount;
pub mod mount_options;
pub mod mount_passwords;
pub mod name;
pub mod network;
pub mod network_kind;
pub mod node;
pub mod payload;
pub mod permission;
pub mod placement_rules;
pub mod platform;
pub mod port;
pub mod port_access;
pub mod priority;
pub mod probe;
pub mod problem;
pub mod project_files;
pub mod rebalance;
pub mod reboots;
pub mod registry_login;
pub mod resources;
pub mod restart_backoff;
pub mod retired;
pub mod revision;
pub mod rollout;
pub mod root_rotation;
pub mod route;
pub mod scaling_pace;
pub mod schedule;
pub mod scope;
pub mod sent_paths;
pub mod service;
pub mod signal;
pub mod sparse;
pub mod stack;
pub mod standalone;
pub mod status_message;
pub mod sysctl;
pub mod tag_range;
pub mod taint;
pub mod task;
pub mod task_state;
pub mod template;
pub mod time;
pub mod tmpfs_options;
pub mod ulimit;
pub mod user;
pub mod variables;
pub mod volume_backup;
pub mod writers;

pub use address_pools::AddressPools;
pub use affinity::{Affinity, AffinityTo, TasksOf};
pub use alias::Alias;
pub use attached_container::AttachedContainer;
pub use autoscale::{Autoscale, Autoscaling, MetricLogin, MetricQuery, ScheduledBounds};
pub use backups::Backups;
pub use begun_slots::{BegunSlots, SlotTally};
pub use carried_out::CarriedOut;
pub use cluster::{Cluster, ClusterSpec, JoinTokens, RemovedMember, RootCa};
pub use comparison::Comparison;
pub use confinement::Confinement;
pub use connection::TaskConnection;
pub use constraint::{Constraint, Preference};
pub use container::ContainerSpec;
pub use cron::{Cron, CronOutcome, CronRun};
pub use data_path::{
    DataPath, DataPathSpec, Encryption, EncryptionStage, NodeTunnel, TunnelConfig, TunnelDevice, TunnelKey,
    TunnelPeer, TunnelReport, tunnel_address,
};
pub use device_choice::{
    ALL_DEVICES, DeviceChoice, DeviceChoiceError, DeviceChoices, alias_kind, device_choice_texts,
    device_kind, is_device_name, parse_device_choices,
};
pub use disk::{DiskCondition, Reclaimed};
pub use dns_config::DnsConfig;
pub use dns_zone::{ClusterDns, DnsProvider, DnsZone, EdgeDnsSpec, TsigAlgorithm};
pub use edge::{
    AcmeSpec, AuthBackend, BuiltinServer, BuiltinSite, Challenge, ChallengeKind, EdgeCanary, EdgeOptions,
    EdgeRoute, EdgeService, EdgeSite, EdgeSpec, ExternalAccount, KeyedChain, RouteOwner, RouteTarget,
};
pub use external_ca::ExternalCa;
pub use extra_host::{ExtraHost, HostTarget};
pub use follows::Follows;
pub use forward_auth::ForwardAuth;
pub use generation::Generation;
pub use generic_resource::{
    GenericResource, GenericResourceError, GenericResources, check_generic_name, parse_generic_resources,
};
pub use hook::{Hook, HookPhase};
pub use host_ip::{HostIp, HostIpError};
pub use host_pattern::{HostPattern, HostPatternError};
pub use id::{ClusterId, Id, IdSource, NetworkId, NodeId, PayloadId, PersonId, ServiceId, StackId, TaskId};
pub use image_watch::{FOLLOW_INTERVAL, ImageUpdate, ImageUpdates, ImageWatch, PULL_FAILED, PULLING_IMAGE};
pub use io_limits::{DeviceRate, IoLimits, RateKind};
pub use job::{JobConfig, JobEnd, JobRun};
pub use join_token::LimitedJoinToken;
pub use lock::Lock;
pub use mac_address::MacAddress;
pub use min_available::{MinAvailable, MinAvailableError};
pub use mount::{Mount, MountKind};
pub use mount_options::{BindOptions, Propagation, Recursion, VolumeDevice, VolumeOptions, VolumePlugin};
pub use name::Name;
pub use network::{
    BLOCK_SIZE, EndpointMode, EndpointState, EndpointsUpdate, IPV6_MTU_MIN, Ipv4Pool, Ipv6Pool, MTUS,
    Network, NetworkAddress, NetworkAttachment, NetworkEndpoint, NetworkInfo, NetworkPeer, NetworkService,
    NetworkSpec, NetworkTable, NetworkUpdate, NodeLease, VNIS,
};
pub use network_kind::{Macvlan, MacvlanMode, NetworkKind, ParentLink};
pub use node::{
    Availability, ManagerStatus, Node, NodeDescription, NodeSpec, NodeState, NodeStatus, Replacement, Role,
};
pub use payload::{
    Content, ContentVersion, Payload, PayloadDelivery, PayloadKind, PayloadName, PayloadSpec, PayloadUse,
    Roll,
};
pub use permission::Permission;
pub use placement_rules::{MaxReplicasPer, PlacementRules, PlacementStrategy};
pub use platform::{Platform, PlatformError};
pub use port::{CHOSEN_PORTS, PortMode, PortProtocol, PortTraffic, PublishedPort};
pub use priority::{Preemption, Preemptor, Priority, PriorityError};
pub use probe::{Probe, ProbeKind, ProbeRole};
pub use problem::{Problem, Problems};
pub use rebalance::{Moved, Rebalance, RebalanceMode};
pub use registry_login::{RegistryLogin, SharedLogin};
pub use resources::{Limits, Reservations, SwapLimit};
pub use revision::{REVISIONS_MAX, Revision, RevisionMark};
pub use rollout::{
    FailureAction, Rollout, RolloutConfig, RolloutCounts, RolloutOrder, RolloutReason, RolloutState,
    SlotProgress,
};
pub use root_rotation::RootRotation;
pub use route::{BasicAuth, Route, RouteAction, RouteLimits, RouteProtocol, RouteTls};
pub use scaling_pace::{ScalingPace, ScalingStep, StepChoice, StepSize};
pub use schedule::{CronExpression, Overlap, Schedule, ZoneName};
pub use scope::{ServiceScope, StackPatterns};
pub use service::{
    PreviousSpec, RestartCondition, RestartPolicy, Service, ServiceMode, ServiceSpec, TaskNetwork, TaskSpec,
};
pub use signal::Signal;
pub use sparse::SparseBox;
pub use stack::{Stack, StackCondition, StackDependency, StackService, StackSpec};
pub use status_message::StatusMessage;
pub use sysctl::Sysctl;
pub use tag_range::{TagRange, TagRangeError};
pub use taint::{Taint, TaintAge, TaintEffect, Toleration};
pub use task::{
    DesiredState, ExitStatus, GivenUp, HealthStatus, RestartHistory, Slot, SlotKey, Task, TaskExtras,
    TaskReason, TaskStatus,
};
pub use task_state::TaskState;
pub use template::{Template, TemplateField};
pub use time::Timestamp;
pub use tmpfs_options::{TmpfsMountOptions, TmpfsOptionError};
pub use ulimit::Ulimit;
pub use user::{TokenDigest, User, UserRole};
pub use volume_backup::{BackupMode, BackupPolicy, BackupTarget};

#[cfg(test)]
mod text_tests;
