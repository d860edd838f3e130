//! Everything a node decides: no I/O, no clock, no randomness, no threads.
//!
//! * [`task`]: the life of one task.
//! * [`acknowledgement`]: what the managers are told of how far its networks are.
//! * [`agent`]: what the node holds for the managers, and what it does about it next.
//! * [`apparmor`]: the profile of containers that ask for no other.
//! * [`attached`]: its own containers in networks of the cluster.
//! * [`backoff`]: how long to wait before a manager is tried again.
//! * [`cdi`]: what containers need to use a device.
//! * [`connections`]: which connections of a container are in use.
//! * [`delivery`]: which files of a volume follow their source.
//! * [`disk`]: when images make room, and when a node takes no new tasks.
//! * [`dns`]: what a container's name server answers.
//! * [`edge`]: the rules of the edge proxy, and of the node that runs it.
//! * [`etc_files`]: the texts of the files that a container is given.
//! * [`growth`]: how fast a total grows, such as the processor time that a task has used.
//! * [`idleness`]: for how long nobody has been connected to a container.
//! * [`known`]: the networks it takes part in, and from whom it knows them.
//! * [`lifecycle`]: the states and the restart policy of a standalone container.
//! * [`listeners`]: which sockets of the node wait for peers.
//! * [`load`]: the load history and the health signals.
//! * [`log_retention`]: which logs are archived and evicted.
//! * [`macvlan`]: networks that are on a link of the node.
//! * [`memory`]: when there is too little of it for new tasks.
//! * [`network`]: the node's own network.
//! * [`oci_spec`]: what a task's container is, as the OCI runtime spec has it.
//! * [`overlay`]: the node's part in networks that span nodes.
//! * [`own_events`], [`own_task`]: the events and tasks of standalone containers.
//! * [`plugin`]: volume drivers that come as images.
//! * [`renewal`]: when it gets a new certificate.
//! * [`sequence`]: whether assignments arrive whole.
//! * [`tables`]: what the managers told of these.
//! * [`templates`]: texts in which tasks of a service differ.
//! * [`user_map`]: users that are others in a container than on the node.
//! * [`volumes`]: who needs a volume of the node, and who has to have it to itself.

pub mod acknowledgement;
pub mod agent;
pub mod apparmor;
pub mod attached;
pub mod backoff;
pub mod cdi;
pub mod connections;
pub mod container_defaults;
pub mod container_reference;
pub mod delivery;
pub mod disk;
pub mod dns;
pub mod edge;
pub mod ended_layers;
pub mod etc_files;
pub mod growth;
pub mod health;
pub mod host_directory;
pub mod idleness;
pub mod known;
pub mod lifecycle;
pub mod listeners;
pub mod load;
pub mod log_retention;
pub mod macvlan;
pub mod memory;
pub mod network;
pub mod oci_spec;
pub mod overlay;
pub mod own_events;
pub mod own_task;
pub mod payloads;
pub mod plugin;
pub mod renewal;
pub mod sequence;
pub mod stop_order;
pub mod tables;
pub mod task;
pub mod templates;
pub mod user_map;
pub mod volumes;
