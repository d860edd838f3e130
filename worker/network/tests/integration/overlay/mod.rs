//! Networks that span three hosts.

mod balancing;
mod border;
mod cluster;
mod counting;
mod encryption;
mod half_close;
mod holding;
mod lifetime;
mod mesh;
mod mesh_choices;
mod mesh_sctp;
mod proxies;
mod reach;
mod redirects;
mod repair;
mod restart;
mod wireguard;
