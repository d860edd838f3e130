//! What the test suites share.
//!
//! [`cluster`] starts real clusters: daemons in network namespaces, containers, the real command line.
//! [`images`] makes images for them; [`docker_clients`] finds docker's own command line, [`docker_daemon`]
//! starts daemons as docker's is started, and [`prometheus`] Debian's Prometheus.
//! [`typed`] talks to programs, by a pipe or on a terminal.
//! [`transcript`] compares what docker's client prints with what it printed of a real engine.
//! [`nemesis`] brings faults upon the managers of a real cluster, and [`history`] judges what their clients saw meanwhile.
//! [`soak`] tells what nodes use of their machines, and whether that grows.
//! [`sim`] is a whole cluster in one thread, from one seed; [`invariants`] is what must hold in it.

pub mod cluster;
pub mod docker_clients;
pub mod docker_daemon;
pub mod history;
pub mod images;
pub mod invariants;
pub mod nemesis;
pub mod prometheus;
pub mod sim;
pub mod soak;
pub mod transcript;
pub mod typed;

// A dependency only for its features; see Cargo.toml.
use deployment as _;
