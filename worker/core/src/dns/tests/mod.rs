//! Tables of names, and what is said to them.

mod hostnames;
mod lookup;
mod updates;
mod world;
