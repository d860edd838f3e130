//! What a container's name server answers: the names of the networks it is attached to, and of no others.
//!
//! | Name | Answer |
//! | --- | --- |
//! | `SERVICE`, an alias | the virtual address; without one, as `tasks.SERVICE` |
//! | `tasks.SERVICE` | the tasks that serve |
//! | `SLOT.SERVICE`, for a global service `NODEID.SERVICE` | the task of that slot |
//! | `SERVICE.SLOT.TASKID` | that task |
//! | `_PORT._PROTOCOL.SERVICE` | SRV: a port in the container and the tasks behind it (below) |
//! | any of them and `.NETWORK` | the same in that network only |
//! | an alias with dots, `tasks.` and `_PORT._PROTOCOL.` before it | as for a service, unless the name is one of those above |
//! | a host name, also with `.NETWORK` | the tasks or containers that have it, unless the name is one of those above |
//! | an address in `in-addr.arpa` or `ip6.arpa` | who has it |
//!
//! `PORT` is a number as the service publishes it or as it is in the container, or the registered name of one:
//! `_8080._tcp.web`, `_http._tcp.web`. Targets are names of slots, so that an answer with many stays small.
//!
//! If a service of the requester's own stack has a name, other services with that name are ignored.
//!
//! A task that is not ready can get its own address for the names of its service: see [`Requester`].
//!
//! Everything else is forwarded, also an unknown `NAME.NETWORK`: a network may have the name of an outside domain. Only
//! a missing slot, task or port of an existing service is answered here with NXDOMAIN.

mod answer;
mod failover;
mod forward_options;
mod hostnames;
mod names;
mod nameserver;
mod question;
mod requester;
mod reverse;
mod service;
mod size;
#[cfg(test)]
mod tests;
mod well_known;
mod zone;
mod zones;

pub use answer::{DnsResponse, Record};
pub use failover::{Failover, Outcome, ServerHistory};
pub use forward_options::ForwardOptions;
pub use names::Names;
pub use nameserver::{Nameserver, NameserverError, Reach, is_on_node};
pub use question::{Kind, Question};
pub use requester::Requester;
pub use size::{UDP_MAX, UDP_PLAIN, UDP_RELAYED, records_that_fit, udp_limit};
pub use zone::Zone;
pub use zones::Zones;

/// How many upstream servers are used, as in resolv.conf(5).
pub const SERVERS_MAX: usize = 3;

/// How long an answer may be kept, in seconds: a task that is gone is asked for no longer than that.
pub const TTL: u32 = 2;
