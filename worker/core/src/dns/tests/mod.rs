//! Tables of names, and what is said to them.

mod hostnames;
mod lookup;
mod stacks;
mod updates;
mod world;
