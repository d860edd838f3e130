//! Tests of the store as a whole, against real archives, mounts and a real registry on loopback.

mod archives;
mod damaged;
mod escaping;
mod fixups;
mod full_disk;
mod golden;
mod hostile;
mod interrupted;
mod killed;
mod loading;
mod mirrors;
mod mounts;
mod overlay;
mod plugins;
mod pulling;
mod references;
mod refreshing;
mod registry;
mod removing;
mod requests;
mod saving;
mod scripted;
mod sharing;
mod sparse;
mod tls;
mod unpacking;
