//! A node's network, carried out: namespaces, links, routes and nft rules, as `worker_core::network` decides them.
//!
//! ```text
//!   container 172.30.0.2 ──eth0── c<task> ┐
//!   container 172.30.0.3 ──eth0── c<task> ┤ sandbox ── up0 ── sh<node>u ── host ── LAN
//!                                          └ DNAT, masquerade   DNAT, masquerade
//! ```
//!
//! # Layout
//!
//! - [`Network`]: `network` (attach, detach), `publish`, `redirects`, `relay`, `open` (make or take over), `rewire`, `node_access`, `destroy`
//! - its parts: `sandbox`, `uplink`, `container`, `forwarding`, `half_close`
//! - [`overlay`]: networks that span nodes, one sandbox each; that of the ingress network has an uplink too
//! - `data_path`: the port of VXLAN, and the WireGuard device that carries it in an encrypted cluster
//! - `bridge`: the Linux bridges of local networks
//! - [`macvlan`]: networks on a link of the node, without a sandbox
//! - clients: `inbound` finds who is connected, `overlay::hold` has those wait whom no task serves yet
//! - what others change: `netlink_watch` notices it, `nft_loaded` and `wiring` tell what is missing, `drift_repair`, `own`,
//!   `overlay::audit` and `kept_table` put it back, `faults` and `repairs` remember what failed and what was done
//! - the kernel: [`namespace`], `links`, `link_mtus`, `routes`, `present`, `dump`, `policy`, `marked`, `neighbours`, `sysctl`, `nft`,
//!   `nft_change`, `nft_dump`, `nft_counters`, `conntrack`, `conntrack_filter`, `tracked`, `challenge`; `traffic` counts what is sent there
//! - [`preflight`]: what the machine lacks; [`survey()`]: its interfaces
//!
//! # What is never done
//!
//! - Nothing enters a namespace on a thread of the runtime.
//! - The host gets no route to a service task.
//! - The text of rules is never read back from the kernel, only compared by its hash.
//! - What is not ours is never touched; ours are links, tables and namespaces of our names, and all that hangs on them.

mod bridge;
mod challenge;
mod config;
mod conntrack;
mod conntrack_filter;
mod container;
mod data_path;
mod destroy;
mod drift_repair;
mod dump;
mod error;
mod faults;
mod forwarding;
mod half_close;
mod held;
mod inbound;
mod kept_table;
mod link_error;
mod link_mtus;
mod links;
pub mod macvlan;
mod marked;
pub mod namespace;
mod neighbours;
mod netfilter_socket;
mod netlink_watch;
mod network;
mod nft;
mod nft_change;
mod nft_counters;
mod nft_dump;
mod nft_loaded;
mod nft_messages;
mod node_access;
mod open;
pub mod overlay;
mod own;
mod policy;
mod port_faults;
mod preflight;
mod present;
mod publish;
mod redirects;
mod relay;
mod repairs;
mod rewire;
mod routes;
mod sandbox;
mod sock_diag;
pub mod socket_tables;
mod spare;
mod survey;
mod sysctl;
mod tracked;
mod traffic;
mod uplink;
mod wiring;

pub use challenge::ChallengeError;
pub use config::NetworkConfig;
pub use conntrack::ConntrackError;
pub use data_path::{DataPathConfig, DataPathError, NodeKey, check_encryption};
pub use error::NetworkError;
pub use kept_table::KeptTable;
pub use link_error::LinkError;
pub use macvlan::{MacvlanError, Macvlans};
pub use namespace::{Namespace, NamespaceError};
pub use network::{Adopted, Network, Opened};
pub use nft::{Nft, NftError};
pub use overlay::{Counted, EchoSockets, OverlayError, OverlayFault, Overlays, PathCheck, PathCheckError};
pub use port_faults::{PortFaults, PortOperation};
pub use preflight::{Check, EGRESS_CHECK, NFT_CHECK, Outcome, WIREGUARD_CHECK, is_nft_probe, preflight};
pub use repairs::{Inspection, Repairs};
pub use sock_diag::{SocketsError, tcp_listeners, tcp_sockets};
pub use survey::{HostInterface, Survey, is_overlay_sandbox, is_underlay, survey};
pub use sysctl::SysctlError;
pub use traffic::Traffic;
pub use worker_core::network::forwarding::Switch;
pub use worker_core::network::{Access, Attachment, HostPort, InterfaceAddress, NodeAccess, Protocol};
pub use worker_core::overlay::{Container, Interface, Mac};
pub use worker_wireguard::PrivateKey;
