//! What a node decides about its own network: names, addresses, leases, published ports and the nft rules that carry them.
//!
//! One sandbox namespace per daemon is a router with a link to each container and one uplink to the host. The subnet of
//! the containers exists only inside the sandbox; the host sees a pair of link addresses, and has routes only to standalone
//! containers.
//!
//! | module | decides |
//! | --- | --- |
//! | [`names`] | what links, tables and namespaces are called |
//! | [`subnet`], [`addressing`] | which addresses containers have |
//! | [`choice`] | which subnets the node's own containers have |
//! | [`local`] | subnets, addresses and DNS names of user-defined local networks |
//! | `bridge`, `bridge_rules` | the Linux bridges of local networks, and their isolation |
//! | `port_paths`, `direct_dnat` | which published ports bypass the sandbox |
//! | [`redirects`] | how ports and routes reach the addresses that a task's servers bind |
//! | [`endpoint`] | a container's stored configuration in each network |
//! | [`uplink`] | which link addresses join the sandbox to the host |
//! | [`lease`] | which host number a task gets |
//! | [`ports`] | which published ports are added and removed |
//! | [`ledger`], [`refusal`] | what each task holds, and why it cannot have more |
//! | [`forwarding`], [`guard`] | which forwarding sysctls are set, and whether foreign traffic is dropped |
//! | [`port_dnat`] | how the host hands published ports to a sandbox |
//! | `reply_route` | how replies from published ports are routed |
//! | [`flow`] | which connections are to be forgotten as ports change |
//! | [`half_close`] | how long conntrack keeps half-closed connections |
//! | [`wiring`] | which links, addresses and routes are missing |
//! | `isolation` | which rules keep containers from what is not theirs |
//! | [`node_access`] | which of the node's addresses and ports containers can connect to |
//! | [`ruleset`] | the nft text for all of it, and for one change |

pub mod addressing;
pub mod attachment;
mod bridge;
mod bridge_rules;
pub mod choice;
pub mod conntrack_query;
mod direct_dnat;
pub mod endpoint;
pub mod flow;
pub mod forwarding;
pub mod guard;
pub mod half_close;
mod isolation;
pub mod lease;
pub mod ledger;
pub mod local;
pub mod names;
pub(crate) mod nft_table;
pub mod node_access;
pub(crate) mod port_dnat;
mod port_paths;
pub mod ports;
pub mod redirects;
pub mod refusal;
mod reply_route;
pub mod ruleset;
pub mod subnet;
pub mod uplink;
pub mod wiring;

pub use addressing::Subnets;
pub use attachment::{Access, Attachment, InterfaceAddress};
pub use bridge::{Bridge, BridgePort};
pub use choice::OwnSubnets;
pub use conntrack_query::ConntrackQuery;
pub use endpoint::{EndpointConfig, EndpointLink, EndpointNetwork};
pub use flow::Flow;
pub use forwarding::Exempt;
pub use guard::Guard;
pub use ledger::Ledger;
pub use names::{NameError, NodeShort, TaskShort};
pub use node_access::NodeAccess;
pub use port_paths::Relay;
pub use ports::{Forward, HostPort, Opening, PortChange, PortKey, Protocol};
pub use refusal::LedgerError;
pub use ruleset::Ruleset;
pub use subnet::{Ipv4Subnet, Ipv6Subnet, SubnetError};
pub use uplink::{Occupied, UplinkAddresses};
pub use wiring::{Leads, LedRoute, LinkShape, PairEnd, Wiring, usual_metric};
